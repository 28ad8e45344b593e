package membership

import (
	"encoding/binary"
	"errors"
	"fmt"
	"time"

	"github.com/hashicorp/memberlist"

	"vertebra/storage/record"
)

// maxStringBytes bounds each text that a node says about itself.
const maxStringBytes = 255

// Node is what a node says about itself.
type Node struct {
	ID          string
	Incarnation string
	DataCentre  string
	// HTTP, GRPC and Peer are where it is reached, "host:port".
	HTTP, GRPC, Peer string
	// Version is the build that it runs.
	Version string
	// Started is when its process began, to the millisecond; it tells a copied folder
	// from the same node at a new address.
	Started time.Time
	Load    Load
}

// Load is how busy a node is.
type Load struct {
	WritesPerSecond uint64
	ReadsPerSecond  uint64
	// CPUPermille is the thousandths of the node's cores in use.
	CPUPermille   uint64
	DiskUsedBytes uint64
	DiskFreeBytes uint64
	// ReadOnly: the disk is full or failing.
	ReadOnly bool
	// Slow: what the node has to write takes so long that it does not lead, or its clock is behind.
	Slow bool
	// ClockAhead and ClockBehind: the machine's clock is far from most others'.
	ClockAhead, ClockBehind bool
	// Serving is set while requests arrive from clients. Earlier releases ignore it, and never set it.
	Serving bool
}

// founding is how far a node has come in founding a cluster; see WaitForExpected.
type founding struct {
	expect     uint64 // 0: it does not found
	seen, vote uint64 // digests of the founders that it sees and has settled on
	founded    bool   // it belongs to a cluster
	cluster    uint64 // the id of that; 0: it does not know it yet
}

// card is all that travels as memberlist's node meta.
type card struct {
	node     Node
	founding founding
	leaving  bool
	// barred are names, packed: see barred.go.
	barred string
}

const cardFormat = 1

// The errors of the codec.
var (
	ErrTooLarge = fmt.Errorf("membership: what a node says about itself takes more than %d bytes", memberlist.MetaMaxSize)
	errCard     = errors.New("membership: malformed message")
)

const (
	flagLeaving = 1 << iota
	flagReadOnly
	flagFounded
	flagSlow
	flagClockAhead
	flagClockBehind
	flagServing
)

// encode writes a card. What a later build adds goes to the end: decoders ignore what
// they do not know.
func (c card) encode() []byte {
	b := []byte{cardFormat}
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
	for _, number := range []uint64{flags, c.founding.expect, c.founding.seen, c.founding.vote} {
		b = binary.AppendUvarint(b, number)
	}
	b = binary.AppendUvarint(n.Load.append(b), c.founding.cluster)
	room := max(memberlist.MetaMaxSize-len(b)-2, 0) / nameBytes * nameBytes
	return record.AppendBytes(b, c.barred[:min(len(c.barred), room)])
}

func decodeCard(b []byte) (c card, err error) {
	d := decoder{record.Cutter{Rest: b}}
	if d.Byte() != cardFormat {
		return c, errCard
	}
	n := &c.node
	for _, text := range []*string{&n.ID, &n.Incarnation, &n.DataCentre, &n.HTTP, &n.GRPC, &n.Peer, &n.Version} {
		*text = d.text()
	}
	n.Started = time.UnixMilli(d.Varint()).UTC()
	flags := d.Uvarint()
	c.leaving, c.founding.founded = flags&flagLeaving != 0, flags&flagFounded != 0
	for _, number := range []*uint64{&c.founding.expect, &c.founding.seen, &c.founding.vote} {
		*number = d.Uvarint()
	}
	n.Load = d.load()
	if len(d.Rest) > 0 { // older builds end here
		c.founding.cluster = d.Uvarint()
	}
	if len(d.Rest) > 0 { // or here
		c.barred = string(d.Bytes())
	}
	if d.Bad || n.ID == "" || n.Incarnation == "" {
		return card{}, errCard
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

// report is one node's load as it is broadcast: a later one of the same process
// replaces it.
type report struct {
	id      string
	started int64 // milliseconds
	number  uint64
	load    Load
}

// newer reports whether a report takes the place of another. Of two processes that is the one which
// runs, as far as it is known, by when it started: a clock may have been put back between them.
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
	d := decoder{record.Cutter{Rest: b}}
	if d.Byte() != reportFormat {
		return r, errCard
	}
	r = report{id: d.text(), started: d.Varint(), number: d.Uvarint(), load: d.load()}
	if d.Bad || r.id == "" {
		return report{}, errCard
	}
	return r, nil
}

// decoder cuts the parts of a message.
type decoder struct{ record.Cutter }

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
	l.Serving = flags&flagServing != 0
	l.ClockAhead, l.ClockBehind = flags&flagClockAhead != 0, flags&flagClockBehind != 0
	return l
}
