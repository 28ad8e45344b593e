package audit

import (
	"fmt"
	"hash/crc32"
	"slices"
	"strconv"
	"strings"
	"time"

	"vertebra/index"
	"vertebra/storage/record"
)

// A block is found by its time, by the people in it and by its users. Names go into postings
// in groups: a posting is a key in three replicas, and with one for each person looked at
// these keys cost a third of all that reads cost. A name is a mark of eight hexadecimal
// digits, a group those with the same first digits; which digits those are is what the
// posting begins with. Two names may have one mark: whoever reads the block sees it.

// The fields of a block's search document. The numbers are on disk: never reused.
const (
	fieldBlock       index.Field = 1 // subject and rest of its key, as ParseFound reads it
	fieldPerson      index.Field = 2 // of blocks before 2026-12-19, with a posting for each
	fieldUser        index.Field = 3 // likewise
	fieldTime        index.Field = 4 // of the last entry, as timeForm
	fieldPersonGroup index.Field = 5
	fieldPersonMarks index.Field = 6
	fieldUserGroup   index.Field = 7
	fieldUserMarks   index.Field = 8 // of names as UserName makes them
)

const (
	postingPerson      uint16 = 7500
	postingUser        uint16 = 7501
	postingTime        uint16 = 7502
	postingPersonGroup uint16 = 7503
	postingUserGroup   uint16 = 7504
	// timeForm makes times whose text order is their order.
	timeForm = "20060102150405"
)

func profile() *index.Profile {
	return &index.Profile{Number: 75, Name: "audit", Composites: []index.Composite{
		{Number: postingPerson, Parts: []index.Part{{Field: fieldPerson}, {Field: fieldTime}}},
		{Number: postingUser, Parts: []index.Part{{Field: fieldUser}, {Field: fieldTime}}},
		{Number: postingTime, Parts: []index.Part{{Field: fieldTime}}},
		{Number: postingPersonGroup, Parts: []index.Part{{Field: fieldPersonGroup}, {Field: fieldTime}, {Field: fieldPersonMarks}}},
		{Number: postingUserGroup, Parts: []index.Part{{Field: fieldUserGroup}, {Field: fieldTime}, {Field: fieldUserMarks}}},
	}}
}

const (
	// fewDigits tell the groups of a block with few names apart, so that hardly two names
	// share one: who is looked for there must not be asked about in every block. manyDigits do
	// in a block with at least manyNames: every such block is asked, and it has hundreds of accesses.
	fewDigits, manyDigits = 4, 2
	manyNames             = 512
	// groupMost bounds the marks of one posting, which is part of a key.
	groupMost = 64
)

// mark stands for a name.
func mark(name []byte) uint32 { return crc32.ChecksumIEEE(name) }

// group is some marks of a block that begin alike.
type group struct{ begin, marks string }

// groups divides the distinct marks. It sorts them.
func groups(marks []uint32) (all []group) {
	slices.Sort(marks)
	marks = slices.Compact(marks)
	digits := fewDigits
	if len(marks) >= manyNames {
		digits = manyDigits
	}
	beginOf := func(m uint32) uint32 { return m >> (32 - 4*digits) }
	for len(marks) > 0 {
		n := 1
		for n < min(len(marks), groupMost) && beginOf(marks[n]) == beginOf(marks[0]) {
			n++
		}
		text := make([]byte, 0, 9*n)
		for _, m := range marks[:n] {
			text = fmt.Appendf(text, "%08x ", m)
		}
		all = append(all, group{string(text[:digits]), string(text)})
		marks = marks[n:]
	}
	return all
}

// Key names the block's record. home is a subject of its shard.
func (b *Block) Key(home record.Subject) record.Key {
	return record.Key{Subject: home, Table: record.AuditBlocks, Rest: blockRest(b.Log, b.After, uint64(b.Part))}
}

// Write is the write of the block's record: its entries compressed, found by its people,
// its users and its time, and due to be forgotten after a while.
func (b *Block) Write(home record.Subject, keep time.Duration) (record.Write, error) {
	body, err := b.encode()
	if err != nil {
		return record.Write{}, err
	}
	w := record.Write{Key: b.Key(home), Version: 1, Body: body}
	last := b.last()
	at := last.UTC().Format(timeForm)
	document := index.Document(nil).With(fieldBlock, string(home)+separator+w.Key.Rest).With(fieldTime, at)
	w.Postings = []record.Posting{{Field: postingTime, Value: []byte(at)}, record.Due(last.Add(keep))}
	people, users := make([]uint32, 0, len(b.Lines)), make([]uint32, 0, len(b.Lines))
	for _, l := range b.Lines {
		names := l.names()
		for person := names.person(); person != nil; person = names.person() {
			people = append(people, mark(person))
		}
		if len(names.user) > 0 {
			users = append(users, mark(names.user))
		}
	}
	for _, g := range groups(people) {
		document = document.With(fieldPersonGroup, g.begin).With(fieldPersonMarks, g.marks)
		w.Postings = append(w.Postings, record.Posting{Field: postingPersonGroup, Value: g.value(at)})
	}
	for _, g := range groups(users) {
		document = document.With(fieldUserGroup, g.begin).With(fieldUserMarks, g.marks)
		w.Postings = append(w.Postings, record.Posting{Field: postingUserGroup, Value: g.value(at)})
	}
	w.Document = document
	return w, nil
}

// blockTime is the time of the last access in a block, to the second.
func blockTime(w record.Write) time.Time {
	at, _ := time.Parse(timeForm, index.Document(w.Document).First(fieldTime)) // which Write made
	return at
}

func (g group) value(at string) []byte { return []byte(g.begin + "\x00" + at + "\x00" + g.marks) }

// separator stands between a block's home and its rest: no home has it.
const separator = "|"

// blockSpan is how much later a block may end than the earliest of its accesses. A node that could not write to
// a shard for longer writes more blocks.
const blockSpan = 48 * time.Hour

// Blocks is the time in which the blocks end that may hold what is asked for.
func (q *Question) Blocks() (from, to time.Time) {
	return q.From, q.To.Add(blockSpan)
}

const (
	// QueryBlocks is the name of the query for blocks; MakeBlocks makes it on another node.
	QueryBlocks = "audit/blocks/2"
	// QueryBlocksBefore is what builds before 2026-12-19 call it. They are given what has
	// been written since, too.
	QueryBlocksBefore = "audit/blocks"
)

// passedFor is how many blocks a search may pass by for each that it may find: a question asks for less time then, and so is
// answered step by step where there are many.
const passedFor = 8

// Query asks for blocks that end in (after, to], at most limit of them. A block may hold
// nothing that the question admits.
func (q *Question) Query(from, to time.Time, limit int) *index.Query {
	args := strings.Join([]string{string(q.Person), q.User, from.UTC().Format(timeForm), to.UTC().Format(timeForm), strconv.Itoa(limit)}, "\x00")
	return makeBlocks(string(q.Person), q.User, from.UTC().Format(timeForm), to.UTC().Format(timeForm), limit, []byte(args))
}

func makeBlocks(person, user, from, to string, limit int, args []byte) *index.Query {
	within := index.Criterion{Fields: []index.Field{fieldTime}, Op: index.Range, Values: []string{from, to}}
	now, before := []index.Criterion{within}, []index.Criterion{within}
	if person != "" {
		now = append(now, named(fieldPersonGroup, fieldPersonMarks, person)...)
		before = append(before, index.Criterion{Fields: []index.Field{fieldPerson}, Op: index.Equal, Values: []string{person}})
	}
	if user != "" {
		now = append(now, named(fieldUserGroup, fieldUserMarks, user)...)
		before = append(before, index.Criterion{Fields: []index.Field{fieldUser}, Op: index.Equal, Values: []string{user}})
	}
	q := &index.Query{
		Profile: profile(), In: person, Limit: limit, Passed: passedFor * limit, Name: QueryBlocks, Args: args, Any: [][]index.Criterion{now},
		Check: func(d index.Document) (index.Match, bool) {
			return index.Match{Of: d.First(fieldTime) + separator + d.First(fieldBlock), Score: 1}, true
		},
	}
	if person != "" || user != "" {
		q.Any = append(q.Any, before)
	}
	return q
}

// named asks for the groups that a name may be in, and for its mark in them.
func named(begin, marks index.Field, name string) []index.Criterion {
	text := fmt.Sprintf("%08x", mark([]byte(name)))
	return []index.Criterion{
		{Fields: []index.Field{begin}, Op: index.Equal, Values: []string{text[:manyDigits], text[:fewDigits]}},
		{Fields: []index.Field{marks}, Op: index.Wildcard, Values: []string{"*" + text + "*"}},
	}
}

// MakeBlocks is the index.QueryMaker of QueryBlocks.
func MakeBlocks(args []byte) (*index.Query, error) {
	parts := strings.Split(string(args), "\x00")
	if len(parts) != 5 {
		return nil, ErrCorrupt
	}
	for _, at := range parts[2:4] {
		if _, err := time.Parse(timeForm, at); err != nil {
			return nil, ErrCorrupt
		}
	}
	limit, err := strconv.Atoi(parts[4])
	if err != nil || limit < 1 {
		return nil, ErrCorrupt
	}
	return makeBlocks(parts[0], parts[1], parts[2], parts[3], limit, slices.Clone(args)), nil
}

// FoundBlock is a block that a search has found, and when its last access was, in seconds since 1970.
type FoundBlock struct {
	Key  record.Key
	Time int64
}

// ParseFound reads what block a match stands for. Matches in the order of their text are in the order of the blocks' times.
func ParseFound(of string) (b FoundBlock, ok bool) {
	parts := strings.SplitN(of, separator, 3)
	if len(parts) != 3 {
		return b, false
	}
	at, err := time.Parse(timeForm, parts[0])
	return FoundBlock{record.Key{Subject: record.Subject(parts[1]), Table: record.AuditBlocks, Rest: parts[2]}, at.Unix()}, err == nil
}
