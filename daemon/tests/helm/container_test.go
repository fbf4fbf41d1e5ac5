//go:build e2e

package helm

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
)

// pod has the fields of a Pod that the tests obey.
type pod struct {
	Metadata struct{ Name, UID, DeletionTimestamp string }
	Spec     struct {
		EnableServiceLinks bool
		SecurityContext    struct{ RunAsUser, RunAsGroup, FSGroup int }
		Containers         [1]containerSpec
		Volumes            []volumeSpec
	}
}

type containerSpec struct {
	Args []string
	Env  []struct {
		Name, Value string
		ValueFrom   struct {
			FieldRef     struct{ FieldPath string }
			SecretKeyRef struct{ Name, Key string }
		}
	}
	Ports []struct {
		Name          string
		ContainerPort int
	}
	VolumeMounts []struct{ Name, MountPath string }
	Lifecycle    struct{ PreStop struct{ Sleep *struct{} } }

	StartupProbe, LivenessProbe, ReadinessProbe probe
}

type probe struct {
	HTTPGet struct{ Scheme, Port, Path string }
}

type volumeSpec struct {
	Name                  string
	PersistentVolumeClaim struct{ ClaimName string }
	EmptyDir              *struct{}
	Projected             struct {
		DefaultMode os.FileMode
		Sources     []struct {
			ConfigMap, Secret   projection
			ServiceAccountToken struct{ Path string }
		}
	}
}

type projection struct {
	Name  string
	Items []struct{ Key, Path string }
}

// container is the place in which the program of a pod runs: a network namespace, and a root directory
// that has what the image has, and that the pod's user cannot write to.
type container struct {
	pod
	control *controlPlane
	host    int // the last byte of its address
	root    string
	env     []string
}

func (c *container) ip() string { return fmt.Sprintf("10.244.0.%d", c.host) }

func (c *container) network() string { return fmt.Sprintf("pod%d", c.host) }

// create makes the container. hosts stands in for DNS.
func (c *container) create(hosts string) error {
	c.root = filepath.Join(c.control.dir, c.Metadata.UID)
	// The hardware address follows from the address, as with Docker, so no cache of ARP is stale.
	err := sh("", `mkdir -p -m 755 "$1" "$1/dev" "$1/etc" "$1/proc"
		touch "$1/weedd" "$1/dev/null" "$1/etc/hosts"
		mount --bind /dev/null "$1/dev/null"
		mount --bind "$E2E_ISOLATED_WEEDD" "$1/weedd"
		mount --bind "$2" "$1/etc/hosts"
		mount -t proc proc "$1/proc"
		ip netns add "$3"
		ip link add "$3" type veth peer name eth0 address "02:00:00:00:00:$(printf %02x "$4")" netns "$3"
		ip link set "$3" master pods up
		ip -netns "$3" address add "10.244.0.$4/24" dev eth0
		ip -netns "$3" link set eth0 up
		ip -netns "$3" link set lo up`, c.root, hosts, c.network(), strconv.Itoa(c.host))
	if err != nil {
		return err
	}
	for _, mount := range c.Spec.Containers[0].VolumeMounts {
		i := slices.IndexFunc(c.Spec.Volumes, func(v volumeSpec) bool { return v.Name == mount.Name })
		if err := c.mount(c.Spec.Volumes[i], c.root+mount.MountPath); err != nil {
			return err
		}
	}
	return c.setVariables()
}

func (c *container) remove() error {
	return sh("", `ip link delete "$2"; ip netns delete "$2"
		awk -v root="$1/" 'index($2, root) == 1 { print $2 }' /proc/mounts | xargs umount`, c.root, c.network())
}

func (c *container) mount(v volumeSpec, at string) error {
	if err := sh("", `umask 022; mkdir -p "$1"`, at); err != nil {
		return err
	}
	if claim := v.PersistentVolumeClaim.ClaimName; claim != "" {
		return c.mountClaim(claim, at)
	}
	if v.EmptyDir != nil {
		return sh("", `chgrp "$2" "$1"; chmod 2777 "$1"`, at, strconv.Itoa(c.Spec.SecurityContext.FSGroup))
	}
	return c.project(v, at)
}

// mountClaim mounts a directory for the claim. It applies fsGroup to every file at every start, as some
// drivers do whatever fsGroupChangePolicy says.
func (c *container) mountClaim(name, at string) error {
	var claim struct{ Metadata struct{ UID string } }
	if err := c.control.get(core+"persistentvolumeclaims/"+name, &claim); err != nil {
		return err
	}
	return sh(c.control.dir, `mkdir -p "$1/lost+found"
		chgrp -R "$3" "$1"
		chmod -R ug+rwX "$1"
		find "$1" -type d -exec chmod g+s {} +
		mount --bind "$1" "$2"`, claim.Metadata.UID, at, strconv.Itoa(c.Spec.SecurityContext.FSGroup))
}

// project writes files as the kubelet does: they belong to root and fsGroup, behind two symbolic links.
func (c *container) project(v volumeSpec, at string) error {
	files := map[string]string{}
	for _, source := range v.Projected.Sources {
		var err error
		for _, item := range source.Secret.Items {
			if files[item.Path], err = c.secret(source.Secret.Name, item.Key); err != nil {
				return err
			}
		}
		if path := source.ServiceAccountToken.Path; path != "" {
			if files[path], err = c.control.accountToken("default", ""); err != nil {
				return err
			}
		}
		for _, item := range source.ConfigMap.Items {
			var configMap struct{ Data map[string]string }
			if err := c.control.get(core+"configmaps/"+source.ConfigMap.Name, &configMap); err != nil {
				return err
			}
			files[item.Path] = configMap.Data[item.Key]
		}
	}
	group, mode := strconv.Itoa(c.Spec.SecurityContext.FSGroup), fmt.Sprintf("%o", v.Projected.DefaultMode|0o440)
	err := sh(at, `mkdir -m 755 ..1; ln -s ..1 ..data`)
	for name, content := range files {
		err = errors.Join(err, sh(at, `printf %s "$2" >"..1/$1"; chgrp "$3" "..1/$1"; chmod "$4" "..1/$1"; ln -s "..data/$1"`, name, content, group, mode))
	}
	return err
}

func (c *container) secret(name, key string) (string, error) {
	var secret struct{ Data map[string][]byte }
	if err := c.control.get(core+"secrets/"+name, &secret); err != nil {
		return "", err
	}
	if secret.Data[key] == nil {
		return "", fmt.Errorf("the Secret %s has no %s", name, key)
	}
	return string(secret.Data[key]), nil
}

// setVariables takes those of the image, and then those of the pod.
func (c *container) setVariables() error {
	image, err := os.ReadFile("../../../packaging/Containerfile")
	if err != nil {
		return err
	}
	for line := range strings.Lines(string(image)) {
		if variables, ok := strings.CutPrefix(line, "ENV "); ok {
			c.env = append(c.env, strings.Fields(variables)...)
		}
	}
	if c.Spec.EnableServiceLinks {
		c.env = append(c.env, "WEEDD_PORT=tcp://10.96.0.2:9000")
	}
	fields := map[string]string{"metadata.name": c.Metadata.Name, "status.podIP": c.ip()}
	for _, variable := range c.Spec.Containers[0].Env {
		value := variable.Value + fields[variable.ValueFrom.FieldRef.FieldPath]
		if ref := variable.ValueFrom.SecretKeyRef; ref.Name != "" {
			if value, err = c.secret(ref.Name, ref.Key); err != nil {
				return err
			}
		}
		c.env = append(c.env, variable.Name+"="+value)
	}
	return nil
}

// command returns what runs the image's program in the container.
func (c *container) command(args ...string) []string {
	ids := c.Spec.SecurityContext
	enter := []string{"nsenter", "--net=/run/netns/" + c.network(), "env", "-i", "PATH=" + os.Getenv("PATH")}
	confine := []string{"chroot", fmt.Sprintf("--userspec=%d:%d", ids.RunAsUser, ids.RunAsGroup), fmt.Sprintf("--groups=%d", ids.FSGroup), c.root, "/weedd"}
	return slices.Concat(enter, c.env, confine, args)
}

// url returns where a probe goes.
func (c *container) url(p probe) string {
	number := 0
	for _, port := range c.Spec.Containers[0].Ports {
		if port.Name == p.HTTPGet.Port {
			number = port.ContainerPort
		}
	}
	return fmt.Sprintf("%s://%s:%d%s", strings.ToLower(p.HTTPGet.Scheme), c.ip(), number, p.HTTPGet.Path)
}
