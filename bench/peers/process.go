package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"time"
)

// patience is how long a system may take to start on a busy machine.
const patience = time.Minute

// process is a server that runs until stop.
type process struct {
	command *exec.Cmd
	log     *os.File
	done    chan error
}

// run starts a program with its output redirected to a file.
func run(logPath string, user *syscall.Credential, program string, arguments ...string) (*process, error) {
	log, err := os.Create(logPath)
	if err != nil {
		return nil, err
	}
	p := &process{command: exec.Command(program, arguments...), log: log, done: make(chan error, 1)}
	p.command.Stdout, p.command.Stderr, p.command.Dir = log, log, filepath.Dir(logPath)
	p.command.SysProcAttr = &syscall.SysProcAttr{Credential: user, Pdeathsig: syscall.SIGKILL}
	if err := p.command.Start(); err != nil {
		return nil, errors.Join(err, log.Close())
	}
	go func() { p.done <- p.command.Wait() }()
	return p, nil
}

func (p *process) pid() int { return p.command.Process.Pid }

// stop sends SIGTERM, then kills the process if it does not exit.
func (p *process) stop() error {
	_ = p.command.Process.Signal(syscall.SIGTERM) // it may have ended
	select {
	case <-p.done:
	case <-time.After(10 * time.Second):
		_ = p.command.Process.Kill() // as above
		<-p.done
	}
	return p.log.Close()
}

// stopAll stops processes; a nil one was never started.
func stopAll(processes []*process) (err error) {
	for _, p := range processes {
		if p != nil {
			err = errors.Join(err, p.stop())
		}
	}
	return err
}

// pidsOf returns the ids of processes and of all that they started.
func pidsOf(processes []*process) (pids []int) {
	for _, p := range processes {
		if p != nil {
			pids = append(pids, family(p.pid())...)
		}
	}
	return pids
}

// family is a process and its children: PostgreSQL has one for each connection.
func family(pid int) []int {
	pids := []int{pid}
	list, err := os.ReadFile(fmt.Sprintf("/proc/%d/task/%d/children", pid, pid))
	if err != nil {
		return pids
	}
	for _, field := range strings.Fields(string(list)) {
		if child, err := strconv.Atoi(field); err == nil {
			pids = append(pids, family(child)...)
		}
	}
	return pids
}

// cpuOf returns the total CPU time of the processes.
func cpuOf(pids []int) (used time.Duration) {
	const tick = 10 * time.Millisecond // USER_HZ is 100 on every Linux that Go runs on
	for _, pid := range pids {
		stat, err := os.ReadFile(fmt.Sprintf("/proc/%d/stat", pid))
		if err != nil {
			continue // it has ended
		}
		// The name, in parentheses, may contain spaces.
		fields := strings.Fields(string(stat[strings.LastIndexByte(string(stat), ')')+1:]))
		for _, field := range fields[11:15] { // utime, stime, and those of children that have ended
			ticks, err := strconv.ParseInt(field, 10, 64)
			if err == nil {
				used += time.Duration(ticks) * tick
			}
		}
	}
	return used
}

// await tries until it succeeds, for as long as patience lasts.
func await(ctx context.Context, try func(context.Context) error) error {
	ctx, cancel := context.WithTimeout(ctx, patience)
	defer cancel()
	for {
		err := try(ctx)
		if err == nil {
			return nil
		}
		select {
		case <-ctx.Done():
			return fmt.Errorf("not ready in %v: %w", patience, err)
		case <-time.After(50 * time.Millisecond):
		}
	}
}
