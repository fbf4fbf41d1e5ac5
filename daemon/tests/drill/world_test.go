//go:build e2e

package drill

import (
	"fmt"
	"maps"
	"net/netip"
	"os"
	"path"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"weedd/cluster"
	"weedd/daemon/alerts/alertstest"
	"weedd/daemon/tests/warnings"
	"weedd/volume/base/vnet/faultnet"
)

// A world is one run of a story. One goroutine carries out the steps, and only it changes the
// hosts. Clients and the operator's commands run beside it.
type world struct {
	shape      shape
	dir        string // on the real file system: configuration files and raft's directories
	net        *faultnet.Network
	hosts      []*host // also those that are lost
	journal    *journal
	files      *files
	clients    *clients
	objects    *objects
	s3         *s3Clients
	team       *team
	operator   *operator
	backups    *backups
	encryption encryption
	events     *events  // nil without a webhook
	site       *site    // nil without a second site
	machine    *machine // nil unless the hosts are its disks
	prefix     string   // of the hosts' names, at the second site or in a cluster that a backup is restored into

	inbox *alertstest.Inbox // the owner's; nil in those other clusters

	addresses atomic.Pointer[addresses]
	lastIP    byte
	endings   []ending
	chapter   chapter
	skipped   atomic.Int64 // by how much all clocks are ahead of fake time

	hasSlowDisks atomic.Bool

	pausesOfMasters int       // see pauseAddedMasters
	lastStart       time.Time // when the operator has last started a host

	masterRestoredAt   time.Time // the last time
	catalogRestored    bool      // the only master was restored, or one while another was down and none was up to date (limit 2)
	hasS3              bool
	lacksPorts         bool // no master has the section [s3] just now
	mayUseS3           bool // from the start, or from a step on
	replicationChanged bool // that of the objects
}

// addresses are the public ports that clients and the operator know.
type addresses struct{ masters, servers, gateways []string }

// A chapter is the time since the cluster was last found healthy.
type chapter struct {
	mu     sync.Mutex
	causes cause
	ever   cause // also of earlier chapters
	stops  int   // of hosts, planned or not
	upsets int   // of targets; only the goroutine of the steps uses it

	firstFault time.Time
	service    service
	earlier    []service
}

func (c *chapter) firstFaultOrNow() time.Time {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.causes == 0 {
		return time.Now()
	}
	return c.firstFault
}

// has reports whether the chapter has one of the causes.
func (c *chapter) has(causes cause) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.causes&causes != 0
}

// mayServeOldFiles reports whether a copy may have missed writes and be unable to learn that.
// It then serves the files that it has (R12, limit 14).
func (c *chapter) mayServeOldFiles() bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.stops > 1 || c.causes&^(operated|stopped|died) != 0
}

// An ending is the end of a fault.
type ending struct {
	at   time.Time
	what string
	do   func()
	// start marks the start of a host. When the story's faults end, that is left to the advice.
	start bool
}

var (
	clientIP   = netip.MustParseAddr("127.9.1.1")
	operatorIP = netip.MustParseAddr("127.9.1.2")
	lan        = faultnet.Link{Delay: 200 * time.Microsecond}
)

func newWorld(s shape, dir string, j *journal, net *faultnet.Network) *world {
	w := &world{shape: s, dir: dir, net: net, journal: j, objects: newObjects(s.blobSize()), hasS3: s.s3}
	w.net.SetDefault(lan)
	w.files, w.operator, w.clients, w.backups = newFiles(w), newOperator(w), newClients(w), &backups{w: w}
	w.s3, w.team = newS3Clients(w), newTeam(w)
	if s.events {
		w.events = newEvents(w)
	}
	return w
}

// now is the time of a clock that is right.
func (w *world) now() time.Time { return time.Now().Add(time.Duration(w.skipped.Load())) }

// play runs a story in the present bubble. It ends the process if a check fails.
func play(t *testing.T, s story, dir string) {
	w := newWorld(s.shape, dir, newJournal(t), faultnet.New(s.shape.seed))
	if s.shape.slots < 30 { // the last slot may go to another copy after the leader has chosen it (limit 21)
		w.journal.log.Expect("could not create a volume", "copy is missing on this node", "deleting volumes", failedCopy)
	}
	if s.shape.small { // garbage stays until the disks are full
		w.journal.log.Expect("data directory is full", "could not create a volume")
	}
	w.mayUseS3 = s.usesS3()
	w.openInbox()
	w.found()
	empty := w.measure()
	if s.shape.site != "" {
		w.foundSite()
	}
	w.promiseService()
	w.team.prepare()
	if s.shape.hasTargets() && w.s3.prepare() {
		w.prepareTargets()
	}
	w.clients.start()
	w.sleep(2 * time.Second)
	for _, step := range s.steps {
		w.sleep(step.after)
		v, h := verbNamed(step.verb), w.host(step.host)
		if w.machine != nil {
			h = w.machine.aim(v, h)
		}
		if v.cause&^operated != 0 {
			w.s3.crowd()
		}
		w.journal.note("step: %s, on %s", step, h)
		w.blameStep(v, h)
		v.do(w, h, step)
	}
	w.sleep(3 * time.Second)
	w.recoverAndCheck(int(s.shape.seed % 100))
	w.backups.check()
	w.clients.pause()
	w.checkListing()
	w.checkRest(empty)
	w.checkRestartsAreNotTold(s.steps)
	w.close()
}

// found starts the hosts of the shape, and waits until they are a healthy cluster.
func (w *world) found() {
	w.writeKeys()
	if w.shape.machine {
		w.foundMachine(strings.Count(w.shape.hosts, "v"))
		w.awaitFounding()
		return
	}
	servers := 0
	for roles := range strings.SplitSeq(w.shape.hosts, ",") {
		if h := w.newHost(roles, servers%w.shape.racks); h.server {
			servers++
		}
	}
	w.awaitFounding()
}

// awaitFounding starts hosts that have nothing, and waits until they are a healthy cluster.
func (w *world) awaitFounding() {
	servers := strings.Count(w.shape.hosts, "v")
	for _, h := range w.hosts {
		h.start()
	}
	for range 30 {
		w.sleep(time.Second)
		view, healthy := w.operator.status("--whole")
		view.Problems = slices.DeleteFunc(view.Problems, func(p cluster.ViewProblem) bool {
			awaitsUpgrade := p.Type == "upgrade-awaited" || p.Type == "trash-waits"
			return p.Type == "names-on-one-host" || p.Type == "masters-on-one-host" || awaitsUpgrade && w.shape.protocol > 0
		})
		if healthy && len(view.Nodes) == servers && len(view.Problems) == 0 && (!w.hasS3 || w.metadataState().Phase == cluster.NamesOpen) {
			if w.hasS3 && w.shape.sealed {
				w.beginSealed()
			}
			return
		}
	}
	w.fail(checkAdvice, "the new cluster does not become healthy")
}

// close stops everything, and checks that the daemons have released what they had.
func (w *world) close() {
	w.checkLog()
	w.killAll()
	w.inbox.Close()
	time.Sleep(time.Minute) // memberlist does not wait for its last probes
}

// killAll returns when the daemons' goroutines have returned.
func (w *world) killAll() {
	w.clients.close()
	for _, h := range w.hosts {
		h.kill()
	}
	for _, h := range w.hosts {
		h.reap()
	}
}

// present returns the hosts that are not lost for good.
func (w *world) present() []*host {
	return slices.DeleteFunc(slices.Clone(w.hosts), func(h *host) bool { return h.lost })
}

// host returns the host that a step names.
func (w *world) host(number int) *host {
	hosts := w.present()
	if number > 0 {
		return hosts[(number-1)%len(hosts)]
	}
	if number < 0 {
		if h := w.hostWithID(string(w.metadataState().Leader)); h != nil {
			return h
		}
	}
	for _, h := range hosts {
		if h.master && h.responsive() && w.clients.leads(h.masterAddr()) {
			return h
		}
	}
	return hosts[0]
}

// server returns h if it is a volume server, and otherwise one that is.
func (w *world) server(h *host) *host {
	if h.server {
		return h
	}
	servers := slices.DeleteFunc(w.present(), func(h *host) bool { return !h.server })
	return servers[h.number%len(servers)]
}

// announce tells clients, operator and the running daemons the addresses of the hosts.
func (w *world) announce() {
	for _, h := range w.present() {
		if h.process != nil {
			h.reload()
		}
	}
	w.publishAddresses()
}

// publishAddresses tells clients and operator. A machine gives the clients of S3 the gateways that are ready, if any is.
func (w *world) publishAddresses() {
	var a addresses
	var ready []string
	for _, h := range w.present() {
		if h.master && w.hasS3 && w.machine != nil && w.machine.isReady(h) {
			ready = append(ready, h.gatewayAddr())
		}
		if h.master {
			a.masters = append(a.masters, h.masterAddr())
		}
		if h.master && w.hasS3 {
			a.gateways = append(a.gateways, h.gatewayAddr())
		}
		if h.server {
			a.servers = append(a.servers, h.serverAddr())
		}
	}
	if ready != nil {
		a.gateways = ready
	}
	w.addresses.Store(&a)
}

// blame adds causes to the chapter.
func (w *world) blame(causes cause) {
	c := &w.chapter
	c.mu.Lock()
	defer c.mu.Unlock()
	if causes&(stopped|died) != 0 {
		c.stops++
	}
	if c.causes == 0 {
		c.firstFault = time.Now()
	}
	if mayBeLastCopy := c.stops > 1 || w.shape.replication == "000" || c.ever&operated != 0; causes&stopped != 0 && mayBeLastCopy {
		w.journal.explained = append(w.journal.explained, w.journal.log.Expect("response interrupted")) // limit 20
	}
	if w.machine == nil || causes&^borne != 0 {
		c.service.weaken(causes)
	}
	w.journal.explain(causes &^ c.causes)
	c.causes, c.ever = c.causes|causes, c.ever|causes
}

// newChapter forgets the causes.
func (w *world) newChapter() {
	c := &w.chapter
	c.mu.Lock()
	defer c.mu.Unlock()
	c.causes, c.stops, c.upsets = 0, 0, 0
	if w.machine != nil {
		w.machine.faulty = nil
	}
	if w.site != nil {
		w.site.newChapter()
	}
	w.journal.explainNothing()
	if c.ever&damaged != 0 { // the bytes of a deleted or replaced file stay until a compaction (limit 22)
		w.journal.log.Expect(warnings.RecordDamaged...)
	}
}

// later ends a fault after d.
func (w *world) later(d time.Duration, what string, do func()) {
	w.endings = append(w.endings, ending{at: time.Now().Add(d), what: what, do: do})
}

// startLater starts a host after d.
func (w *world) startLater(d time.Duration, h *host) {
	if w.machine != nil { // its supervisor waits for no operator
		h.retry = time.Now().Add(min(d, longestPause))
		return
	}
	w.endings = append(w.endings, ending{at: time.Now().Add(d), what: "start " + h.String(), do: h.start, start: true})
}

// sleep lets d pass. Meanwhile it ends the faults that are due, and does systemd's work.
func (w *world) sleep(d time.Duration) {
	for until := time.Now().Add(d); ; time.Sleep(min(time.Until(until), 100*time.Millisecond)) {
		w.end(func(e ending) bool { return !e.at.After(time.Now()) })
		w.supervise()
		if !time.Now().Before(until) {
			return
		}
	}
}

func (w *world) supervise() {
	w.machine.supervise()
	for _, h := range w.hosts {
		h.supervise()
	}
	if w.site != nil {
		w.site.supervise()
	}
	w.clients.holdUploads.Store(w.chapter.has(stateLost) && w.areAllCopiesOffline()) // limit 3
	if w.clients.holdUploads.Load() {
		w.clients.holds.Add(1)
	}
}

// areAllCopiesOffline reports whether there are copies, and none is on a host that reaches a master. Masters that have
// lost their state then cannot know of any, so EMERGENCIES.md lets no client upload.
func (w *world) areAllCopiesOffline() bool {
	hasCopies := func(h *host) bool {
		return slices.ContainsFunc(h.disks, func(d *disk) bool {
			return slices.ContainsFunc(slices.Collect(maps.Keys(d.fs.Files())), func(name string) bool { return path.Dir(name) == "/" && holdsRecords(name) })
		})
	}
	canReport := func(h *host) bool {
		return h.responsive() && slices.ContainsFunc(w.masters(), func(m *host) bool { return !w.net.IsCut(h.ip, m.ip) })
	}
	isOffline := func(h *host) bool { return !canReport(h) && hasCopies(h) }
	isOnline := func(h *host) bool { return canReport(h) && hasCopies(h) }
	return slices.ContainsFunc(w.present(), isOffline) && !slices.ContainsFunc(w.present(), isOnline)
}

func (w *world) end(due func(ending) bool) {
	for i := slices.IndexFunc(w.endings, due); i >= 0; i = slices.IndexFunc(w.endings, due) {
		e := w.endings[i]
		w.endings = slices.Delete(w.endings, i, i+1)
		w.journal.note("end of a fault: %s", e.what)
		e.do()
	}
}

// endFaults ends the faults that end by themselves. Hosts that are down stay down.
func (w *world) endFaults() {
	w.end(func(e ending) bool { return !e.start })
	w.endings = nil
}

// fail ends the process with a verdict. Any goroutine may call it.
func (w *world) fail(check, format string, args ...any) {
	w.journal.note("the last status:\n%s", w.operator.lastStatus())
	fmt.Printf("%s%s: %s\n", verdictMark, check, fmt.Sprintf(format, args...))
	os.Exit(1)
}

// must fails for an error of the drill itself.
func (w *world) must(err error) {
	if err != nil {
		w.fail("drill", "%v", err)
	}
}
