//go:build integration || slow

package lab

import (
	"bufio"
	"context"
	"fmt"
	"net"
	"os"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/vipctl/vipctl/pkg/lab/truth"
)

// probeTimeout limits a connection attempt. It is much longer than an attempt takes on a busy host, but shorter
// than the kernel's 1s SYN retransmission timeout.
const probeTimeout = 500 * time.Millisecond

// runProber connects to the address at regular intervals, without waiting for earlier attempts, until its
// standard input is closed. It prints a line per attempt.
func runProber(addr, interval string) int {
	every, err := time.ParseDuration(interval)
	if err != nil {
		fmt.Println(err)
		return 1
	}
	ended := make(chan struct{})
	go func() { _, _ = os.Stdin.Read(make([]byte, 1)); close(ended) }()
	var wg sync.WaitGroup
	ticker := time.NewTicker(every)
	for {
		select {
		case <-ticker.C:
			wg.Go(func() {
				s := probeOnce(addr)
				fmt.Println(int64(s.sent), int64(s.done), s.ok) // a single write, so that lines do not interleave
			})
		case <-ended:
			wg.Wait()
			return 0
		}
	}
}

func probeOnce(addr string) sample {
	s := sample{sent: truth.Now()}
	conn, err := net.DialTimeout("tcp", addr, probeTimeout)
	s.done, s.ok = truth.Now(), err == nil
	if err == nil {
		_ = conn.(*net.TCPConn).SetLinger(0) // leaves no connection behind in TIME_WAIT
		_ = conn.Close()
	}
	return s
}

// startProber runs a prober on the workstation until stop is called. stop returns the samples ordered by send
// time. At least one sample has been recorded when startProber returns.
func startProber(t *testing.T, l *Lab, addr string, every time.Duration) (stop func() []sample) {
	t.Helper()
	inR, inW, err := os.Pipe()
	if err != nil {
		t.Fatal(err)
	}
	outR, outW, err := os.Pipe()
	if err != nil {
		t.Fatal(err)
	}
	var samples []sample
	first, read, ran := make(chan struct{}), make(chan struct{}), make(chan error, 1)
	go func() {
		defer close(read)
		begun := sync.OnceFunc(func() { close(first) })
		defer begun()
		for lines := bufio.NewScanner(outR); lines.Scan(); {
			var sent, done int64
			var ok bool
			if _, err := fmt.Sscan(lines.Text(), &sent, &done, &ok); err != nil {
				t.Errorf("the prober printed %q", lines.Text())
				continue
			}
			samples = append(samples, sample{time.Duration(sent), time.Duration(done), ok})
			begun()
		}
	}()
	go func() {
		code, err := l.Exec(context.WithoutCancel(t.Context()), Command{
			Args: []string{"vipctl", "test-prober", addr, every.String()}, Dir: "/", Stdin: inR, Stdout: outW, Stderr: outW,
		})
		if err == nil && code != 0 {
			err = fmt.Errorf("exit code %d", code)
		}
		_ = outW.Close()
		_ = inR.Close()
		ran <- err
	}()
	<-first
	return func() []sample {
		_ = inW.Close()
		err := <-ran
		<-read
		_ = outR.Close()
		if err != nil {
			t.Errorf("the prober: %v", err)
		}
		slices.SortFunc(samples, func(a, b sample) int { return int(a.sent - b.sent) })
		return samples
	}
}
