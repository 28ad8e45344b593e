package dial

import (
	"context"
	"errors"
	"maps"
	"net"
	"net/netip"
	"time"
)

const (
	// recentFor is how long a result may stand in for a slow look-up. Resolvers commonly cache it for as long.
	recentFor = time.Minute
	// maxNames limits the names whose results are remembered.
	maxNames = 1024
)

// name is the state of one host name. The Dialer's lock guards it.
type name struct {
	last    result
	running *lookup // nil if there is none
}

// result is the outcome of a successful look-up.
type result struct {
	ips []netip.Addr
	at  time.Time
}

func (r result) ifRecent() []netip.Addr {
	if time.Since(r.at) > recentFor {
		return nil
	}
	return r.ips
}

// lookup is one query. Its other fields are set before done is closed.
type lookup struct {
	done chan struct{}
	ips  []netip.Addr
	err  error
}

// LookUp returns a host's addresses. It takes at most [LookupTimeout].
func (d *Dialer) LookUp(ctx context.Context, host string) ([]netip.Addr, error) {
	l := d.lookUp(host)
	if !l.await(ctx, nil) {
		return nil, interrupted(ctx, host)
	}
	return l.ips, l.err
}

// interrupted returns the error of a caller that has stopped waiting for a look-up.
func interrupted(ctx context.Context, host string) error {
	timeout := errors.Is(context.Cause(ctx), context.DeadlineExceeded)
	return &net.DNSError{UnwrapErr: ctx.Err(), Err: "no name server has responded yet", Name: host, IsTimeout: timeout}
}

// lookUp returns the running look-up of a host, or starts one.
func (d *Dialer) lookUp(host string) *lookup {
	d.mu.Lock()
	defer d.mu.Unlock()
	n := d.names[host]
	if n == nil {
		if d.names == nil {
			d.names = map[string]*name{}
		}
		if len(d.names) >= maxNames {
			maps.DeleteFunc(d.names, func(_ string, other *name) bool { return other.running == nil })
		}
		n = new(name)
		d.names[host] = n
	}
	if n.running == nil {
		n.running = &lookup{done: make(chan struct{})}
		go d.run(host, n, n.running)
	}
	return n.running
}

// run carries out a look-up, and remembers its result.
func (d *Dialer) run(host string, n *name, l *lookup) {
	ctx, cancel := context.WithTimeout(context.Background(), LookupTimeout)
	defer cancel()
	if d.Resolve != nil {
		l.ips, l.err = d.Resolve(ctx, host)
	} else {
		l.ips, l.err = net.DefaultResolver.LookupNetIP(ctx, "ip", host)
	}
	for i, ip := range l.ips {
		l.ips[i] = ip.Unmap()
	}
	if l.err == nil && len(l.ips) == 0 {
		l.err = &net.DNSError{Err: "no such host", Name: host, IsNotFound: true}
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	if l.err == nil {
		n.last = result{l.ips, time.Now()}
	} else if IsNotFound(l.err) {
		n.last.at = time.Time{} // the name has been withdrawn, so its last result is not recent
	}
	n.running = nil
	close(l.done)
}

// IsNotFound reports whether a look-up failed because a name server said that the name does not exist.
func IsNotFound(err error) bool {
	failure, ok := errors.AsType[*net.DNSError](err)
	return ok && failure.IsNotFound
}

// last returns the result of a host's last successful look-up, which may be zero.
func (d *Dialer) last(host string) result {
	d.mu.Lock()
	defer d.mu.Unlock()
	if n := d.names[host]; n != nil {
		return n.last
	}
	return result{}
}

// await reports whether the look-up has ended before ctx and timeout, which may be nil.
func (l *lookup) await(ctx context.Context, timeout <-chan time.Time) bool {
	defer pauseTimeout(ctx)()
	select {
	case <-l.done:
		return true
	case <-timeout:
	case <-ctx.Done():
	}
	return false
}
