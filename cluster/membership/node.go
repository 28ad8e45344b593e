package membership

import (
	"encoding/binary"
	"errors"
	"fmt"
	"time"

	"github.com/hashicorp/memberlist"

	"vertebra/storage/record"
)

// maxStringBytes limits each string in a node's metadata.
const maxStringBytes = 255

// Node is the description that a node advertises.
type Node struct {
	ID          string
	Incarnation string
	DataCentre  string
	// HTTP, GRPC and Peer are its addresses, as "host:port".
	HTTP, GRPC, Peer string
	// Version is the release that it runs.
	Version string
	// Started is the process start time, to the millisecond. It distinguishes two processes that use copies of one data
	// directory.
	Started time.Time
	Load    Load
	// Parent, if not 0, is the ID of the cluster from whose backup the node's cluster was restored. Restoring is set
	// until such a node has first started. Earlier releases ignore both.
	Parent    uint64
	Restoring bool
}

// Load is a node's load and health.
type Load struct {
	WritesPerSecond uint64
	ReadsPerSecond  uint64
	// CPUPermille is the thousandths of the node's cores in use.
	CPUPermille   uint64
	DiskUsedBytes uint64
	DiskFreeBytes uint64
	// ReadOnly means that the disk is full or failing.
	ReadOnly bool
	// Slow means that the node must not lead because its writes are slow or its clock is behind.
	Slow bool
	// ClockAhead and ClockBehind mean that the node's clock is far from most others.
	ClockAhead, ClockBehind bool
	// Serving is set while requests arrive from clients, or compactions are urgent. Earlier releases ignore it, and
	// never set it.
	Serving bool
	// Stopping is set during the drain period before a shutdown. Slow is then set too, which earlier releases respect.
	Stopping bool
	// LinkCut is set while the node cannot reach a running node. Slow is then set too.
	LinkCut bool
	// Saturated is set while busy cores may delay the node's responses. Earlier releases ignore it, and never set it.
	Saturated bool
	// DiskQueued is set while the node receives a copy and its disk delays requests, so that the sources slow down.
	DiskQueued bool
}

// bootstrapState is a node's bootstrap state; see WaitForExpected.
type bootstrapState struct {
	expect     uint64 // 0 if the node is not bootstrapping
	seen, vote uint64 // digests of the proposed list and the list voted for
	founded    bool   // the node belongs to a cluster
	cluster    uint64 // the cluster's ID, or 0 if not yet known
}

// nodeMeta is the content of memberlist's node metadata.
type nodeMeta struct {
	node     Node
	founding bootstrapState
	leaving  bool
	// barred holds the concatenated barred names; see barred.go.
	barred string
}

const metaFormat = 1

// The errors of the codec.
var (
	ErrTooLarge  = fmt.Errorf("membership: node metadata exceeds %d bytes", memberlist.MetaMaxSize)
	errMalformed = errors.New("membership: malformed message")
)

const (
	flagLeaving = 1 << iota
	flagReadOnly
	flagFounded
	flagSlow
	flagClockAhead
	flagClockBehind
	flagServing
	flagStopping
	flagLinkCut
	flagRestoring
	flagSaturated
	flagDiskQueued
)

// encode serialises the metadata. New fields must be appended, since decoders ignore trailing bytes.
func (c nodeMeta) encode() []byte {
	b := []byte{metaFormat}
	n := c.node
	for _, text := range []string{n.ID, n.Incarnation, n.DataCentre, n.HTTP, n.GRPC, n.Peer, n.Version} {
		b = record.AppendBytes(b, text)
	}
	b = binary.AppendVarint(b, n.Started.UnixMilli())
	flags := uint64(0)
	if c.leaving {
		flags |= flagLeaving
	}
	if c.founding.founded {
		flags |= flagFounded
	}
	if n.Restoring {
		flags |= flagRestoring
	}
	for _, number := range []uint64{flags, c.founding.expect, c.founding.seen, c.founding.vote} {
		b = binary.AppendUvarint(b, number)
	}
	b = binary.AppendUvarint(n.Load.append(b), c.founding.cluster)
	parent := binary.AppendUvarint(nil, n.Parent)
	room := max(memberlist.MetaMaxSize-len(b)-2-len(parent), 0) / nameBytes * nameBytes
	return append(record.AppendBytes(b, c.barred[:min(len(c.barred), room)]), parent...)
}

func decodeMeta(b []byte) (c nodeMeta, err error) {
	d := decoder{record.Decoder{Rest: b}}
	if d.Byte() != metaFormat {
		return c, errMalformed
	}
	n := &c.node
	for _, text := range []*string{&n.ID, &n.Incarnation, &n.DataCentre, &n.HTTP, &n.GRPC, &n.Peer, &n.Version} {
		*text = d.text()
	}
	n.Started = time.UnixMilli(d.Varint()).UTC()
	flags := d.Uvarint()
	c.leaving, c.founding.founded = flags&flagLeaving != 0, flags&flagFounded != 0
	n.Restoring = flags&flagRestoring != 0
	for _, number := range []*uint64{&c.founding.expect, &c.founding.seen, &c.founding.vote} {
		*number = d.Uvarint()
	}
	n.Load = d.load()
	c.founding.cluster = d.Uvarint()
	c.barred = string(d.Bytes())
	n.Parent = d.Uvarint()
	if d.Bad || n.ID == "" || n.Incarnation == "" {
		return nodeMeta{}, errMalformed
	}
	return c, nil
}

func (l Load) append(b []byte) []byte {
	flags := uint64(0)
	if l.ReadOnly {
		flags |= flagReadOnly
	}
	if l.Slow {
		flags |= flagSlow
	}
	if l.Serving {
		flags |= flagServing
	}
	if l.Stopping {
		flags |= flagStopping
	}
	if l.Saturated {
		flags |= flagSaturated
	}
	if l.DiskQueued {
		flags |= flagDiskQueued
	}
	if l.LinkCut {
		flags |= flagLinkCut
	}
	if l.ClockAhead {
		flags |= flagClockAhead
	}
	if l.ClockBehind {
		flags |= flagClockBehind
	}
	for _, number := range []uint64{l.WritesPerSecond, l.ReadsPerSecond, l.CPUPermille, l.DiskUsedBytes, l.DiskFreeBytes, flags} {
		b = binary.AppendUvarint(b, number)
	}
	return b
}

// report is a broadcast of one node's load. A later report from the same process supersedes it.
type report struct {
	id      string
	started int64 // milliseconds
	number  uint64
	load    Load
}

// newer reports whether r supersedes than. Between two processes, the one known to be running, whose start time is
// runs, wins. Start times alone are unreliable because the clock may have been set back.
func (r report) newer(than report, runs int64) bool {
	switch {
	case r.started == than.started:
		return r.number > than.number
	case than.started == runs:
		return false
	}
	return r.started == runs || r.started > than.started
}

const reportFormat = 1

func (r report) encode() []byte {
	b := record.AppendBytes([]byte{reportFormat}, r.id)
	b = binary.AppendVarint(b, r.started)
	return r.load.append(binary.AppendUvarint(b, r.number))
}

func decodeReport(b []byte) (r report, err error) {
	d := decoder{record.Decoder{Rest: b}}
	if d.Byte() != reportFormat {
		return r, errMalformed
	}
	r = report{id: d.text(), started: d.Varint(), number: d.Uvarint(), load: d.load()}
	if d.Bad || r.id == "" {
		return report{}, errMalformed
	}
	return r, nil
}

// decoder decodes the fields of a message.
type decoder struct{ record.Decoder }

func (d *decoder) text() string {
	n := d.Uvarint()
	if n > maxStringBytes {
		d.Bad = true
		return ""
	}
	return string(d.Take(int(n)))
}

func (d *decoder) load() (l Load) {
	var flags uint64
	for _, number := range []*uint64{&l.WritesPerSecond, &l.ReadsPerSecond, &l.CPUPermille, &l.DiskUsedBytes, &l.DiskFreeBytes, &flags} {
		*number = d.Uvarint()
	}
	l.ReadOnly, l.Slow = flags&flagReadOnly != 0, flags&flagSlow != 0
	l.Serving, l.Stopping = flags&flagServing != 0, flags&flagStopping != 0
	l.LinkCut = flags&flagLinkCut != 0
	l.Saturated, l.DiskQueued = flags&flagSaturated != 0, flags&flagDiskQueued != 0
	l.ClockAhead, l.ClockBehind = flags&flagClockAhead != 0, flags&flagClockBehind != 0
	return l
}
