//go:build !linux

package testkit

import "syscall"

func ownGroup() *syscall.SysProcAttr { return &syscall.SysProcAttr{Setpgid: true} }

func (r *run) reap() error {
	defer r.endGroup()
	return r.cmd.Wait()
}
