package system

import (
	"bufio"
	"bytes"
	"errors"
	"flag"
	"fmt"
	"math/rand/v2"
	"net/http"
	"os"
	"os/exec"
	"regexp"
	"strconv"
	"syscall"
	"testing"
	"time"

	"vertebra/bench/people"
	"vertebra/lab/launch"
	"vertebra/lab/testenv"
)

var unread = flag.Duration("unread-log", 0, "the least time for which TestWritesContinueWithBlockedLog leaves a leader's log unread")

// While the reader of the leader's log is blocked, writes succeed through every node, even with another node stopped.
// When reading resumes, every line arrives except those counted as dropped.
func TestWritesContinueWithBlockedLog(t *testing.T) {
	testenv.RequireLong(t)
	t.Parallel()
	binary, nodes := builtBinary(t), threeNodes(t)
	log := unreadLog(t, nodes[0])
	shards := 1
	if *unread >= time.Minute {
		shards = 60 // log enough to overflow the queue
	}
	serveThree(t, binary, nodes, "--log-level", "debug", "--shards", strconv.Itoa(shards))
	for shard := range shards + 1 {
		awaitLong(t, fmt.Sprint("n1 leads shard ", shard), func() bool {
			return exec.Command(binary, "cluster", "transfer", strconv.Itoa(shard), "--to", "n1", "--admin", nodes[0].admin).Run() == nil
		})
	}
	fill(t, nodes[0].stderr)
	through := []*killClient{newKillClient(t, nodes[0].process), newKillClient(t, nodes[1].process)}
	ledger := &killLedger{made: people.New(1), names: rand.New(rand.NewPCG(1, 1))}
	began, longest, written, again := time.Now(), time.Duration(0), 0, 0
	leastWrites := testenv.Size(10, 20) // before n3 stops, and again afterwards
	for stoppedAt := 0; stoppedAt == 0 || written < stoppedAt+leastWrites || time.Since(began) < *unread; written++ {
		if stoppedAt == 0 && written >= leastWrites && time.Since(began) > *unread/2 {
			_, _ = nodes[2].stop()
			stoppedAt = written
		}
		sent, write := time.Now(), ledger.newborn()
		try := written
		awaitLong(t, "a write succeeds", func() bool { // an election may take longer than one request
			resp, err := through[try%len(through)].send(write)
			if err != nil || resp.status != write.wanted() && resp.status != http.StatusServiceUnavailable {
				t.Fatalf("write %d: %v %+v", written, err, resp)
			}
			try++
			return resp.status == write.wanted()
		})
		again += try - written - 1
		longest = max(longest, time.Since(sent))
	}
	if *unread >= time.Minute {
		t.Logf("n1 led %v shards at the end", metricOf(t, nodes[0], "vertebra_consensus_leading_shards"))
	}
	missing := metricOf(t, nodes[0], "vertebra_log_dropped_lines_total")
	lines, reported := readLog(t, nodes[0], log)
	if float64(reported) < missing { // more may have been dropped since the scrape
		t.Errorf("%v lines are missing, and the log says %d", missing, reported)
	}
	t.Logf("%d writes in %v, %d times sent again, the longest took %v; %d lines came and %v are missing", written, time.Since(began).Round(time.Second), again, longest.Round(time.Millisecond), lines, missing)
}

// unreadLog gives a node a pipe for its log, and returns the end to read from.
func unreadLog(t *testing.T, n *secureNode) *os.File {
	t.Helper()
	read, write, err := os.Pipe()
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _, _ = read.Close(), write.Close() })
	n.stderr = write
	return read
}

// readLog stops the node, reads its whole log, and returns the number of lines read and the number reported as dropped.
func readLog(t *testing.T, n *secureNode, log *os.File) (lines, missing int) {
	t.Helper()
	done := make(chan struct{})
	go func() {
		defer close(done)
		wantText := regexp.MustCompile(`msg="dropped log lines.* lines=(\d+)`)
		for scanner := bufio.NewScanner(log); scanner.Scan(); {
			if scanner.Text() == "" { // padding from fill
				continue
			}
			lines++
			if found := wantText.FindStringSubmatch(scanner.Text()); found != nil {
				count, _ := strconv.Atoi(found[1])
				missing += count
			}
		}
	}()
	if _, err := n.stop(); err != nil {
		t.Error(err)
	}
	_ = n.stderr.Close()
	<-done
	return lines, missing
}

// A node with blocked log output must exit both on a signal and on a crash, or its service manager cannot restart it.
// The runtime's crash output bypasses the log queue.
func TestNodeExitsWithBlockedLog(t *testing.T) {
	t.Parallel()
	binary := builtBinary(t)
	for _, by := range []syscall.Signal{syscall.SIGTERM, syscall.SIGABRT} {
		t.Run(by.String(), func(t *testing.T) {
			t.Parallel()
			n := newSecureNode(t, "n1")
			unreadLog(t, n)
			serveProcess(t, binary, n, "--replicas", "1", "--bootstrap-expect", "1")
			awaitLong(t, "the node is ready", func() bool { return launch.Ready(t.Context(), "http://"+n.admin) })
			fill(t, n.stderr)
			began := time.Now()
			if err := n.Signal(by); err != nil {
				t.Fatal(err)
			}
			n.awaitExit()
			t.Logf("ended after %v: %v", time.Since(began).Round(time.Millisecond), n.Err())
		})
	}
}

// fill writes to a pipe until it is full. It reopens the pipe, so as not to change the node's blocking mode.
func fill(t *testing.T, of *os.File) {
	t.Helper()
	pipe, err := syscall.Open(fmt.Sprint("/proc/self/fd/", of.Fd()), syscall.O_WRONLY|syscall.O_NONBLOCK, 0)
	if err != nil {
		t.Fatal(err)
	}
	defer syscall.Close(pipe)
	for _, size := range []int{4096, 1} {
		for err = nil; err == nil; {
			_, err = syscall.Write(pipe, bytes.Repeat([]byte("\n"), size))
		}
		if !errors.Is(err, syscall.EAGAIN) {
			t.Fatal(err)
		}
	}
}
