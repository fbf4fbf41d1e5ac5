package daemon

import (
	"testing"
	"testing/fstest"
)

func TestMemory(t *testing.T) {
	t.Parallel()
	const host, gib = "MemTotal:        8388608 kB\nMemFree:         1000 kB\n", 1 << 30
	for name, c := range map[string]struct {
		files map[string]string
		want  int64
	}{
		"a host": {map[string]string{"proc/meminfo": host}, 8 * gib},
		"a group of version 2 without a limit, in one with a limit": {map[string]string{
			"proc/meminfo": host, "proc/self/cgroup": "0::/system.slice/weedd.service\n",
			"sys/fs/cgroup/system.slice/weedd.service/memory.max": "max\n", "sys/fs/cgroup/system.slice/memory.max": "536870912\n",
		}, gib / 2},
		"a group that is slowed down before its limit": {map[string]string{
			"proc/meminfo": host, "proc/self/cgroup": "0::/weedd\n",
			"sys/fs/cgroup/weedd/memory.max": "2147483648\n", "sys/fs/cgroup/weedd/memory.high": "1073741824\n",
		}, gib},
		"a container, whose group has another name outside": {map[string]string{
			"proc/meminfo": host, "proc/self/cgroup": "0::/../../docker/0123\n", "sys/fs/cgroup/memory.max": "1073741824\n",
		}, gib},
		"version 1": {map[string]string{
			"proc/meminfo": host, "proc/self/cgroup": "5:cpu,cpuacct:/a\n4:memory:/a\n0::/\n",
			"sys/fs/cgroup/memory/a/memory.limit_in_bytes": "536870912\n", "sys/fs/cgroup/memory/memory.limit_in_bytes": "9223372036854771712\n",
		}, gib / 2},
		"a system that does not say": {nil, assumedMemory},
	} {
		root := fstest.MapFS{}
		for path, text := range c.files {
			root[path] = &fstest.MapFile{Data: []byte(text)}
		}
		if got := memoryOf(root); got != c.want {
			t.Errorf("%s: %d, want %d", name, got, c.want)
		}
	}
}
