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

	"vertebra/lab/launch"
)

// patience is how long a system may take to start on a busy machine.
const patience = 3 * time.Minute

// run starts a server with its output redirected to a file. The server is killed if this program exits.
func run(logPath string, user *syscall.Credential, program string, arguments ...string) (*launch.Process, error) {
	cmd := exec.Command(program, arguments...)
	cmd.Dir = filepath.Dir(logPath)
	cmd.SysProcAttr = &syscall.SysProcAttr{Credential: user, Pdeathsig: syscall.SIGKILL}
	return launch.StartLogged(cmd, logPath)
}

// runSelf starts this program as one of the servers of [serve], and waits until it is ready at address. The caller must
// stop the process, even after an error.
func runSelf(ctx context.Context, sec security, dir, address string, arguments ...string) (*launch.Process, error) {
	self, err := os.Executable()
	if err != nil {
		return nil, err
	}
	p, err := run(filepath.Join(dir, arguments[0]+".log"), nil, self, arguments...)
	if err != nil {
		return nil, err
	}
	return p, await(ctx, func(ctx context.Context) error { return isReady(ctx, sec, address) })
}

// stopAll stops processes; a nil one was never started. It is not an error if one has exited or must be killed.
func stopAll(processes []*launch.Process) (err error) {
	for _, p := range processes {
		if p == nil {
			continue
		}
		stopErr := p.Stop(10 * time.Second)
		if !errors.Is(stopErr, os.ErrProcessDone) && !errors.Is(stopErr, launch.ErrTimeout) {
			err = errors.Join(err, stopErr)
		}
	}
	return err
}

// pidsOf returns the ids of processes and of all that they started.
func pidsOf(processes []*launch.Process) (pids []int) {
	for _, p := range processes {
		if p != nil {
			pids = append(pids, family(p.PID())...)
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
