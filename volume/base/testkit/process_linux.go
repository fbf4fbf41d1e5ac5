package testkit

import (
	"syscall"

	"golang.org/x/sys/unix"
)

// ownGroup gives a process a group of its own, and ends it if the test itself is killed.
func ownGroup() *syscall.SysProcAttr {
	return &syscall.SysProcAttr{Setpgid: true, Pdeathsig: syscall.SIGKILL}
}

// reap kills the rest of the group when the process has exited, and only then reaps it. Until
// then no other process can get the group's id.
func (r *run) reap() error {
	for unix.Waitid(unix.P_PID, r.cmd.Process.Pid, new(unix.Siginfo), unix.WEXITED|unix.WNOWAIT, nil) == unix.EINTR {
	}
	r.endGroup()
	return r.cmd.Wait()
}
