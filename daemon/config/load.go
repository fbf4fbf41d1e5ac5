package config

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"net/netip"
	"os"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/spf13/viper"

	"weedd/cluster"
	"weedd/volume"
	"weedd/volume/base/textfile"
)

const envPrefix = "WEEDD_"

// PathVariable names the file if the command line does not.
const PathVariable = "WEEDD_CONFIG"

// DefaultPath is used if nothing else names a file.
const DefaultPath = "/etc/weedd/weedd.toml"

// rolesVariable sets the only key that every configuration needs.
const rolesVariable = "WEEDD_ROLES"

// variables stands for the file, in Load and in messages, where variables alone configure a node.
const variables = "the environment"

// Locate returns the file for Load: the named one, or that of PathVariable, or else fallback. If that
// does not exist and env sets the roles, it returns Variables.
func Locate(named, fallback string, env []string) string {
	in := input{Env: env}
	if path := cmp.Or(named, Getenv(env, PathVariable)); path != "" {
		return path
	}
	if _, err := os.Lstat(fallback); errors.Is(err, fs.ErrNotExist) && in.text(rolesVariable) != "" {
		return variables
	}
	return fallback
}

// A Loader reads configurations. The zero value queries the system; tests set the fields
// to fake it.
type Loader struct {
	Env        []string                                // as from os.Environ; nothing else is read from the environment
	Interfaces func() ([]netip.Addr, error)            // addresses of this host
	Stat       func(path string) (fs.FileInfo, error)  // for the files with secrets
	Lookup     func(name string) ([]netip.Addr, error) // resolves names of this host
	MinIO      bool                                    // MinIO's variables count; always so for Variables
	OlderMinIO bool                                    // with MinIO, MINIO_ACCESS_KEY and MINIO_SECRET_KEY count too
}

// Loaded is a valid Config that knows where its values come from.
type Loaded struct {
	Config
	origins map[string]string // by key: "weedd.toml:12", "WEEDD_MASTER_HTTP", ...; none for defaults
}

// Load reads the file and lets the variables WEEDD_<SECTION>_<KEY> in env override it.
// The error is an *Error with all complaints, or with the first syntax error.
func Load(path string, env []string) (Config, error) {
	l, err := Loader{Env: env}.Load(path)
	return l.Config, err
}

// Load does the same as the function Load.
func (l Loader) Load(path string) (Loaded, error) {
	if path == variables {
		l.MinIO = true
		return l.Parse(path, nil)
	}
	data, err := textfile.ReadFile(path)
	if err != nil {
		if pe, ok := errors.AsType[*fs.PathError](err); ok {
			err = pe.Err
		}
		return Loaded{}, asError([]Complaint{{path, "", fmt.Sprintf("cannot be read: %v; name a file with --config or %s, or create one with `weedd config default`", err, PathVariable), 0}})
	}
	return l.Parse(path, data)
}

// Parse does the same as Load for text already in memory. name stands for the file in
// errors.
func (l Loader) Parse(name string, data []byte) (Loaded, error) {
	if l.Interfaces == nil {
		l.Interfaces = HostAddresses
	}
	if l.Stat == nil {
		l.Stat = os.Stat
	}
	if l.Lookup == nil {
		l.Lookup = lookupHost
	}
	text, line, fault := toUTF8(data)
	s := scanFile(name, text)
	if fault != "" {
		if text == nil {
			s.complaints = nil
		}
		s.complain(line, "", "%s", fault)
	}
	if s.invalid {
		return Loaded{}, asError(s.complaints)
	}
	in := &input{scan: s, Loader: l, origins: map[string]string{}, env: map[string]any{}, aliases: map[string]string{}, bad: map[string]bool{}}
	in.readEnv()
	in.readDeclaration()
	for key := range s.values {
		in.origins[key] = s.place(s.lines[key])
	}
	for key := range in.env {
		in.origins[key] = in.variable(key)
	}
	cfg, err := in.merge()
	if err != nil {
		return Loaded{}, err
	}
	if isText := fault == "" || text != nil; isText {
		in.complete(&cfg)
	}
	if err := asError(s.complaints); err != nil {
		return Loaded{}, err
	}
	return Loaded{cfg, in.origins}, nil
}

// input is the state of turning a file and an environment into a Config.
type input struct {
	*scan
	Loader
	env     map[string]any    // by key
	aliases map[string]string // by key or secretVariable: the variable that has set it in place of its own
	secret  Secret
	origins map[string]string
	bad     map[string]bool // keys that have been complained about
}

// readEnv reads the WEEDD_ variables. Unknown ones are errors, so that typing mistakes
// are found.
func (in *input) readEnv() {
	names := make([]string, len(keys))
	for i, k := range keys {
		names[i] = k.env()
	}
	sorted := slices.Sorted(slices.Values(in.Env))
	for _, pair := range sorted {
		name, text, _ := strings.Cut(pair, "=")
		if !strings.HasPrefix(name, envPrefix) || name == PathVariable || name == secretVariable {
			continue
		}
		i := slices.Index(names, name)
		if i < 0 {
			in.complaints = append(in.complaints, Complaint{name, "", "unknown variable" + hintForVariable(pair), 0})
			continue
		}
		text = textfile.Unquote(strings.TrimSuffix(text, "\r")) // some readers of env files keep the quotes
		v, err := keys[i].decodeText(text, strconv.Quote(volume.Clip(text)))
		if err != nil {
			in.complaints = append(in.complaints, Complaint{name, keys[i].name, err.Error(), 0})
			continue
		}
		in.env[keys[i].name] = v
	}
}

// variable returns the name of the variable that sets a key.
func (in *input) variable(keyName string) string {
	k, _ := findKey(keyName)
	return cmp.Or(in.aliases[keyName], k.env())
}

// kubernetes matches the variables that Kubernetes sets for a service named weedd.
var kubernetes = regexp.MustCompile(`_SERVICE_(HOST|PORT)|_PORT_\d+_|=tcp://`)

// hintForVariable returns the end of the complaint about an unknown variable, given as NAME=VALUE.
func hintForVariable(pair string) string {
	if kubernetes.MatchString(pair) {
		return "; Kubernetes sets such variables for a service named weedd: set enableServiceLinks: false"
	}
	name, _, _ := strings.Cut(strings.ToLower(strings.TrimPrefix(pair, envPrefix)), "=")
	path := []string{name}
	if section, short, ok := strings.Cut(name, "_"); ok && isSection(section) {
		path = []string{section, short}
	}
	var meant []string
	for _, name := range guessKey(path) {
		if k, ok := findKey(name); ok {
			meant = append(meant, k.env())
		}
	}
	if len(meant) == 0 {
		return "; variables that begin with " + envPrefix + " are named after keys, as in WEEDD_MASTER_HTTP"
	}
	return "; did you mean " + strings.Join(meant, " or ") + "?"
}

// merge overrides the defaults by the file, and that by the environment. This is all that
// viper does. It gets values in their final types, because it would guess from text, and
// only known keys, because it would silently drop others.
func (in *input) merge() (Config, error) {
	v := viper.New()
	def := Default()
	for _, k := range keys {
		v.SetDefault(k.name, k.value(def))
	}
	file := map[string]any{}
	for name, value := range in.values {
		section, short, ok := strings.Cut(name, ".")
		if !ok {
			file[name] = value
			continue
		}
		if file[section] == nil {
			file[section] = map[string]any{}
		}
		file[section].(map[string]any)[short] = value
	}
	if err := v.MergeConfigMap(file); err != nil {
		return Config{}, fmt.Errorf("merge configuration: %w", err)
	}
	for name, value := range in.env {
		v.Set(name, value)
	}
	var cfg Config
	if err := v.UnmarshalExact(&cfg); err != nil {
		return Config{}, fmt.Errorf("merge configuration: %w", err)
	}
	return cfg, nil
}

// complete fills in what the file leaves out, then checks everything.
func (in *input) complete(cfg *Config) {
	for _, c := range in.complaints {
		in.bad[c.Key] = true
	}
	for _, key := range in.vague {
		if _, given := in.lines[key]; !given {
			in.bad[key] = true
		}
	}
	in.checkSections(*cfg)
	in.completeS3(cfg)
	in.completeDisks(cfg)
	_, cfg.Access.S3OnlySet = in.origins["access.s3_only"]
	_, cfg.Master.GarbageThresholdSet = in.origins["master.garbage_threshold"]
	_, cfg.Volume.ScrubSet = in.origins["volume.scrub"]
	_, cfg.Volume.RepairRateSet = in.origins["volume.repair_rate"]
	_, cfg.S3.TrashForSet = in.origins["s3.trash_for"]
	_, cfg.S3.GarbageAfterSet = in.origins["s3.garbage_after"]
	in.findCredentials(cfg)
	in.completeDeclaration(cfg)
	local, err := in.Interfaces()
	if err != nil {
		in.complain(0, "address", "cannot list this host's addresses: %v", err)
	}
	local = slices.DeleteFunc(local, func(ip netip.Addr) bool { return ip == cfg.Master.FloatingAddress })
	in.resolveHosts(cfg, local)
	if cfg.Address == "" && !in.bad["address"] && err == nil {
		if text := in.findAddress(cfg, local); text != "" {
			in.add(Complaint{Key: "address", Text: text})
		}
	}
	if len(cfg.Volume.Disks) == 0 {
		cfg.Volume.Disks = []Disk{cfg.DefaultDisk()}
	}
	if in.bad["roles"] { // check the sections that exist, whichever role was meant
		cfg.Roles = in.rolesBySection()
	}
	in.checkPaths(*cfg)
	c := check{Config: *cfg, local: local, where: in.where}
	c.all()
	for _, complaint := range c.complaints {
		in.add(complaint)
	}
	in.checkSecrets(*cfg)
	in.checkGRPC(*cfg)
	in.checkAuthorities(*cfg)
	in.checkIndexes(*cfg)
}

// add appends a complaint with the place of its key. It skips a key that already has a complaint,
// because its value is then not the operator's. It also skips a key that seems missing from a file
// that was not understood.
func (in *input) add(c Complaint) {
	key, _, _ := strings.Cut(c.Key, "[")
	origin, given := in.origins[key]
	if in.bad[key] || in.broken && !given {
		return
	}
	c.Place, c.line = cmp.Or(origin, in.file), 0
	if _, overridden := in.env[key]; !overridden {
		c.line = in.lines[key]
		if element, ok := in.lines[c.Key]; ok {
			c.line = element
		}
		c.Place = in.place(c.line)
	}
	in.complaints = append(in.complaints, c)
}

// where says briefly where the value of a key comes from.
func (in *input) where(key string) string {
	if _, ok := in.env[key]; ok {
		return in.variable(key)
	}
	if line, ok := in.lines[key]; ok {
		return fmt.Sprintf("line %d", line)
	}
	return "default"
}

// checkSections checks that roles and sections match: a section without its role is a
// role forgotten, and a role needs its section.
func (in *input) checkSections(cfg Config) {
	if in.bad["roles"] {
		return
	}
	if _, ok := in.origins["roles"]; !ok {
		in.add(Complaint{Key: "roles", Text: `missing; write roles = ["master", "volume"], or one of them`})
		in.bad["roles"] = true
		return
	}
	if cfg.Roles == 0 {
		in.add(Complaint{Key: "roles", Text: "is empty; the roles are master and volume"})
		in.bad["roles"] = true
		return
	}
	for _, sec := range sections {
		if sec.role == 0 {
			continue
		}
		place, given := in.sectionGiven(sec.name)
		switch has := cfg.Has(sec.role); {
		case has && !given && !in.broken && in.file != variables:
			in.add(Complaint{Key: "roles", Text: fmt.Sprintf("the role needs a section [%s]; add one, even if it is empty", sec.name)})
		case !has && given:
			c := Complaint{place, sec.name, fmt.Sprintf("this node does not have that role; add %q to roles (%s) or remove the section", sec.name, in.where("roles")), in.lines[sec.name]}
			in.complaints = append(in.complaints, c)
		}
	}
}

// rolesBySection returns the roles whose sections are given.
func (in *input) rolesBySection() (roles cluster.Role) {
	for _, sec := range sections {
		if _, given := in.sectionGiven(sec.name); given {
			roles |= sec.role
		}
	}
	return roles
}

// sectionGiven reports whether the file or the environment sets anything in a section,
// and where.
func (in *input) sectionGiven(name string) (place string, given bool) {
	if line, ok := in.lines[name]; ok {
		return in.place(line), true
	}
	for _, k := range keys { // in table order, so that complaints are always the same
		if _, ok := in.env[k.name]; ok && k.section() == name {
			return in.variable(k.name), true
		}
	}
	return "", false
}
