package testkit

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path"
	"path/filepath"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"golang.org/x/sys/unix"
)

// Process is a program that runs beside a test. Once it has ended, it can be started again,
// also with other fields. It has a process group of its own: signals reach the processes
// that it starts, and these end with it.
type Process struct {
	Command []string // the program and its arguments
	Dir     string   // "" is the test's
	Env     []string // in addition to the test's

	// Standard output and error go to one of these. Log is for weedd: it checks the warnings.
	Log     *Source
	LogFile string // is appended to

	Stdout *os.File // if set, standard output goes here instead

	run *run // the latest; nil before the first
}

// run is one life of a Process.
type run struct {
	cmd    *exec.Cmd
	exited chan struct{} // closed when err is set, and the output is complete
	err    error

	mu     sync.Mutex
	reaped bool // the process id may belong to somebody else
}

// Start starts the process. It is killed at the end of the test that started it first, which
// also ends the check of the Log.
// A failed test prints the end of LogFile.
func (p *Process) Start(t testing.TB) {
	t.Helper()
	first := p.run == nil
	if err := p.Launch(); err != nil {
		t.Fatal(err)
	}
	if !first {
		return
	}
	t.Cleanup(func() {
		if p.Log != nil {
			p.Log.log.Expect("") // the processes that are killed later notice
		}
		p.Kill()
		if t.Failed() && p.LogFile != "" {
			t.Logf("the end of %s:\n%s", filepath.Base(p.LogFile), p.Tail())
		}
	})
}

// Launch is Start for programs that are no tests. The caller must end the process.
func (p *Process) Launch() error {
	if p.run != nil && p.Ended() == nil {
		return fmt.Errorf("%s is still running", p)
	}
	cmd := exec.Command(p.Command[0], p.Command[1:]...)
	cmd.Dir = p.Dir
	cmd.Env = append(cmd.Environ(), p.Env...)
	cmd.SysProcAttr = ownGroup()
	switch {
	case p.Log != nil:
		cmd.Stderr = p.Log
	case p.LogFile != "":
		f, err := os.OpenFile(p.LogFile, os.O_CREATE|os.O_APPEND|os.O_WRONLY, 0o600)
		if err != nil {
			return err
		}
		defer f.Close() // the process has its own descriptor
		cmd.Stderr = f
	}
	cmd.Stdout = cmd.Stderr
	if p.Stdout != nil {
		cmd.Stdout = p.Stdout
	}
	if err := cmd.Start(); err != nil {
		return fmt.Errorf("start %s: %w", p, err)
	}
	p.run = &run{cmd: cmd, exited: make(chan struct{})}
	go p.run.wait()
	return nil
}

func (r *run) wait() {
	r.err = r.reap()
	close(r.exited)
}

// endGroup kills the rest of the group. Later signals do nothing.
func (r *run) endGroup() {
	r.signal(syscall.SIGKILL)
	r.mu.Lock()
	defer r.mu.Unlock()
	r.reaped = true
}

func (r *run) signal(s syscall.Signal) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if !r.reaped {
		_ = unix.Kill(-r.cmd.Process.Pid, s) // the group exists, and is ours
	}
}

func (p *Process) String() string { return strings.Join(p.Command, " ") }

// Pid returns the id of the process, which is also that of its group.
func (p *Process) Pid() int { return p.run.cmd.Process.Pid }

// Signal sends a signal. It returns an error if the process has ended.
func (p *Process) Signal(s syscall.Signal) error {
	err := p.Ended()
	p.run.signal(s)
	return err
}

// Kill kills the process, if it runs, and waits until it is gone.
func (p *Process) Kill() {
	if p.run != nil {
		p.run.signal(syscall.SIGKILL)
		<-p.run.exited
	}
}

// Ended returns nil until the process has ended, and then an error that says how.
func (p *Process) Ended() error {
	if p.run == nil {
		return nil
	}
	select {
	case <-p.run.exited:
		return fmt.Errorf("%s has ended: %s", p, p.run.cmd.ProcessState)
	default:
		return nil
	}
}

// Wait waits for the end of the process, and kills it after Timeout. The error has an
// *exec.ExitError if the process ended by itself, but not with exit code 0.
func (p *Process) Wait() error {
	select {
	case <-p.run.exited:
	case <-time.After(Timeout):
		p.Kill()
		return fmt.Errorf("%s did not end within %v", p, Timeout)
	}
	if p.run.err != nil {
		return fmt.Errorf("%s: %w", p, p.run.err)
	}
	return nil
}

// Stop sends SIGTERM to all processes at once, like a service manager, and waits for them.
// A process that had ended before is an error too.
func Stop(processes ...*Process) (err error) {
	for _, p := range processes {
		err = errors.Join(err, p.Signal(syscall.SIGTERM))
	}
	for _, p := range processes {
		err = errors.Join(err, p.Wait())
	}
	return err
}

// Tail returns the end of LogFile.
func (p *Process) Tail() string {
	b, err := os.ReadFile(p.LogFile)
	if err != nil {
		return err.Error()
	}
	return string(b[max(0, len(b)-4000):])
}

// builds has a function for each package, which builds it once.
var builds sync.Map

// Build returns the program of a main package, such as "weedd/daemon/weedd". It is built once
// for all tests, next to the test program, where go test removes it.
func Build(t testing.TB, pkg string) string {
	t.Helper()
	build, _ := builds.LoadOrStore(pkg, sync.OnceValues(func() (string, error) {
		self, err := os.Executable()
		if err != nil {
			return "", err
		}
		program := filepath.Join(filepath.Dir(self), path.Base(pkg))
		if out, err := exec.Command("go", "build", "-o", program, pkg).CombinedOutput(); err != nil {
			return "", fmt.Errorf("build %s: %w\n%s", pkg, err, out)
		}
		return program, nil
	}))
	program, err := build.(func() (string, error))()
	if err != nil {
		t.Fatal(err)
	}
	return program
}
