package audit

import (
	"crypto/aes"
	"crypto/cipher"
	"crypto/ed25519"
	"crypto/hkdf"
	"crypto/sha256"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"slices"
	"strconv"
	"strings"
	"time"
)

const (
	segmentSuffix = ".audit"
	keyName       = "node.key"
)

func segmentName(number uint64) string { return fmt.Sprintf("%016x%s", number, segmentSuffix) }

func (l *Log) path(segment uint64) string {
	return l.options.FS.Join(l.options.Dir, segmentName(segment))
}

// segmentNumbers lists the segments in a folder, in order.
func segmentNumbers(fs FS, dir string) (numbers []uint64, err error) {
	names, err := fs.List(dir)
	if err != nil {
		return nil, fmt.Errorf("audit: %w", err)
	}
	for _, name := range names {
		base, ok := strings.CutSuffix(name, segmentSuffix)
		n, err := strconv.ParseUint(base, 16, 64)
		if ok && err == nil && segmentName(n) == name {
			numbers = append(numbers, n)
		}
	}
	slices.Sort(numbers)
	return numbers, nil
}

// Open opens or creates the log in o.Dir, and starts a new segment. It ignores a torn frame at the end of the log.
func Open(o Options) (_ *Log, err error) {
	if o.SegmentBytes == 0 {
		o.SegmentBytes = defaultSegment
	}
	l := &Log{options: o, disk: disk{opened: o.Now()}, nudged: make(chan struct{}, 1), ended: make(chan struct{})}
	l.changed.L = &l.mu
	l.files.late = time.AfterFunc(stalledAfter, func() {
		l.mu.Lock()
		defer l.mu.Unlock()
		if err := l.stalled(); err != nil {
			l.releaseGroups(err)
		}
		l.changed.Broadcast()
	})
	err = o.FS.MakeDir(o.Dir)
	if err == nil { // otherwise a power failure could lose the whole directory
		err = o.FS.SyncDir(o.FS.Join(o.Dir, ".."))
	}
	if err != nil {
		return nil, fmt.Errorf("audit: %w", err)
	}
	numbers, err := segmentNumbers(o.FS, o.Dir)
	if err != nil {
		return nil, err
	}
	if l.key, err = nodeKey(o, len(numbers) == 0); err != nil {
		return nil, err
	}
	if l.hasher, err = newHasher(o.Secret); err != nil {
		return nil, err
	}
	if l.clusterKeys, err = NewKeys(o.Secret); err != nil {
		return nil, err
	}
	l.encoder.chain = newChain(link{}, 0)
	if err := l.recover(numbers); err != nil {
		return nil, err
	}
	if l.progress.written < o.AtLeast {
		l.logger().Error("THE AUDIT LOG LACKS FRAMES that the cluster has recorded; run vertebra audit verify", "log", o.Name, "after", l.progress.written, "through", o.AtLeast)
		l.progress.written, l.crashed = o.AtLeast, true
	}
	l.encoder.chain.number, l.encoder.chain.last = l.progress.written, l.progress.writtenLink
	l.mu.Lock()
	defer l.mu.Unlock()
	if err := l.beginSegment(); err != nil {
		return nil, err
	}
	l.recent.after = l.progress.written
	l.disk.healthy.Store(true)
	l.buffered = make(chan struct{}, 1)
	l.syncing.Go(l.writeLoop)
	l.syncing.Go(l.run)
	return l, nil
}

// recover finds the end of the log by reading each segment's header, and then all frames of the last valid segment. It
// skips a segment without a valid header, which is either an empty leftover of a crash or full disk, or corruption that
// Verify reports.
func (l *Log) recover(numbers []uint64) error {
	for _, number := range numbers {
		l.files.next = number + 1
		data, err := l.read(number, maxFrame)
		if err != nil && !errors.Is(err, ErrCorrupt) {
			return err
		}
		f, err := decodeFrame(data, 0)
		var h segmentHeader
		if err == nil && f.kind == kindHead {
			h, _, _, err = decodeHeader(f.body)
		}
		if err != nil || f.kind != kindHead || linkOf(h.before, f.raw) != f.link {
			l.logger().Warn("skipping an audit log segment with an unreadable header; run vertebra audit verify", "segment", number)
			continue
		}
		switch n := len(l.files.segments); {
		case n == 0:
		case l.files.segments[n-1].number == h.beforeSegment:
			l.files.segments[n-1].end = int64(h.beforeBytes)
		default: // the header with the previous segment's valid length is unreadable
			if err := l.recoverLast(); err != nil {
				return err
			}
		}
		l.files.segments = append(l.files.segments, segment{number: number, first: f.number, time: h.time, salt: h.salt})
		l.progress.shipped, l.progress.shipping = h.shipped, h.shipping
	}
	if len(l.files.segments) == 0 {
		return nil
	}
	return l.recoverLast()
}

// recoverLast reads every frame of the last segment that is known so far.
func (l *Log) recoverLast() error {
	data, err := l.read(l.files.segments[len(l.files.segments)-1].number, l.options.SegmentBytes+maxPending+defaultSegment)
	if err != nil {
		return err
	}
	// Verify reports altered frames. Here they only must not prevent startup, or mark unshipped entries as shipped.
	s := &l.files.segments[len(l.files.segments)-1]
	at := int64(0)
	for {
		f, err := decodeFrame(data[at:], at)
		if err != nil {
			break
		}
		if at > 0 {
			f.number = l.progress.written + 1 // do not trust the stored number
		}
		if (f.kind == kindShipping || f.kind == kindShipped) && len(f.body) == 8 && linkOf(l.progress.writtenLink, f.raw) == f.link {
			l.marked(f.kind, binary.BigEndian.Uint64(f.body))
		}
		l.progress.written, l.progress.writtenLink = f.number, f.link
		l.crashed = !f.isClosing()
		at += int64(f.size)
	}
	if rest := int64(len(data)) - at; rest > 0 {
		l.logger().Warn("ignoring an incomplete frame at the end of the audit log; this is expected after a crash", "segment", s.number, "bytes", rest)
	}
	s.end = at
	return nil
}

func (l *Log) read(number uint64, most int64) ([]byte, error) {
	data, err := readWhole(l.options.FS, l.path(number), most)
	if err != nil && !errors.Is(err, io.EOF) {
		return nil, fmt.Errorf("audit: segment %d: %w", number, err)
	}
	return data, nil
}

// beginSegment creates the next segment and makes it the active one. It releases l.mu meanwhile, so appends must be
// blocked.
func (l *Log) beginSegment() error {
	number := max(l.files.next, 1)
	h := segmentHeader{log: l.options.Name, segment: number, time: l.options.Now().UnixMicro(), before: l.progress.writtenLink,
		shipped: l.progress.shipped, shipping: l.progress.shipping, key: l.Key()}
	if n := len(l.files.segments); n > 0 {
		h.beforeSegment, h.beforeBytes = l.files.segments[n-1].number, uint64(l.files.segments[n-1].end)
	}
	if _, err := io.ReadFull(l.options.Random, h.salt[:]); err != nil {
		return fmt.Errorf("audit: salt: %w", err)
	}
	seal, err := newSeal(l.options.Secret, h.salt[:])
	if err != nil {
		return err
	}
	c := newChain(l.progress.writtenLink, l.progress.written)
	b := c.begin(nil, kindHead)
	body := h.append(nil)
	b = append(append(b, body...), sign(l.key, signsHead, body)...)
	b = c.end(b, 0)
	l.files.next = number + 1
	var file File
	l.files.writing = true
	l.useDisk(func() {
		if file, err = l.create(number, b); err != nil {
			err = errors.Join(err, l.options.FS.Remove(l.path(number))) // remove the partial file
		}
	})
	l.files.writing = false
	if err != nil {
		return err
	}
	l.files.segments = append(l.files.segments, segment{number: number, first: c.number, end: int64(len(b)), time: h.time, salt: h.salt})
	l.encoder.seal, l.files.file, l.encoder.chain, l.progress.dirty = seal, &sharedFile{file, 1}, c, false
	l.progress.written, l.progress.writtenLink = c.number, c.last
	return nil
}

// create durably creates a segment file that contains head.
func (l *Log) create(number uint64, head []byte) (File, error) {
	file, err := l.options.FS.Create(l.path(number))
	if err != nil {
		return nil, fmt.Errorf("audit: %w", err)
	}
	n, err := file.Write(head)
	if err == nil && n < len(head) {
		err = io.ErrShortWrite
	}
	if err == nil {
		err = file.Sync()
	}
	if err == nil {
		err = l.options.FS.SyncDir(l.options.Dir)
	}
	if err != nil {
		return nil, errors.Join(fmt.Errorf("audit: %w", err), file.Close())
	}
	return file, nil
}

// nodeKey reads the node's signing key, or generates one if the log is fresh. The key is encrypted with the cluster's
// secret, so access to the directory is not enough to forge a log.
func nodeKey(o Options, fresh bool) (ed25519.PrivateKey, error) {
	path := o.FS.Join(o.Dir, keyName)
	key, err := hkdf.Key(sha256.New, o.Secret, nil, "vertebra audit node key", 32)
	if err != nil {
		return nil, fmt.Errorf("audit: %w", err)
	}
	block, err := aes.NewCipher(key)
	if err != nil {
		return nil, fmt.Errorf("audit: %w", err)
	}
	sealer, err := cipher.NewGCM(block)
	if err != nil {
		return nil, err
	}
	sealed, err := readWhole(o.FS, path, 1<<10)
	if err == nil && len(sealed) > sealer.NonceSize() {
		n := sealer.NonceSize()
		seed, err := sealer.Open(nil, sealed[:n], sealed[n:], []byte(o.Name))
		if err == nil && len(seed) == ed25519.SeedSize {
			return ed25519.NewKeyFromSeed(seed), nil
		}
	}
	if !fresh {
		return nil, fmt.Errorf("audit: cannot read the log's signing key: %w", errors.Join(ErrCorrupt, err))
	}
	if err == nil { // left incomplete by a crash
		if err := o.FS.Remove(path); err != nil {
			return nil, fmt.Errorf("audit: %w", err)
		}
	}
	random := make([]byte, ed25519.SeedSize+sealer.NonceSize())
	if _, err := io.ReadFull(o.Random, random); err != nil {
		return nil, fmt.Errorf("audit: make a key: %w", err)
	}
	seed, nonce := random[:ed25519.SeedSize], random[ed25519.SeedSize:]
	file, err := o.FS.Create(path)
	if err != nil {
		return nil, fmt.Errorf("audit: %w", err)
	}
	_, err = file.Write(sealer.Seal(nonce, nonce, seed, []byte(o.Name)))
	if err := errors.Join(err, file.Sync(), file.Close(), o.FS.SyncDir(o.Dir)); err != nil {
		return nil, fmt.Errorf("audit: %w", err)
	}
	return ed25519.NewKeyFromSeed(seed), nil
}
