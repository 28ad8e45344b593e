package audit

import (
	"bytes"
	"fmt"
	"hash/crc32"
	"slices"
	"strconv"
	"strings"
	"time"

	"vertebra/index"
	"vertebra/storage/record"
)

// Blocks are indexed by time, patient and user. One posting per patient would be about a third of the cost of a read,
// because each posting is a key on every replica. Instead, each name is hashed to a mark of eight hex digits, and marks
// with a common prefix share one posting that starts with that prefix. Marks can collide, so readers must filter the
// block's entries.

// The fields of a block's search document. The numbers are stored, and must not be reused.
const (
	fieldBlock       index.Field = 1 // subject and rest of its key, as ParseFound reads it
	fieldPerson      index.Field = 2 // only in old blocks, which have one posting per name
	fieldUser        index.Field = 3 // likewise
	fieldTime        index.Field = 4 // of the last entry, as timeForm
	fieldPersonGroup index.Field = 5
	fieldPersonMarks index.Field = 6
	fieldUserGroup   index.Field = 7
	fieldUserMarks   index.Field = 8 // marks of Entry.UserName
)

const (
	postingPerson      uint16 = 7500
	postingUser        uint16 = 7501
	postingTime        uint16 = 7502
	postingPersonGroup uint16 = 7503
	postingUserGroup   uint16 = 7504
	// timeForm is a time layout that sorts chronologically as text.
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
	// fewDigits is the prefix length in a block with few names. It is long enough that a search skips most unrelated
	// blocks. manyDigits applies from manyNames names on: searches then check every such block, but each covers
	// hundreds of accesses.
	fewDigits, manyDigits = 4, 2
	manyNames             = 512
	// maxGroupMarks limits the marks in one posting, because a posting is part of a key.
	maxGroupMarks = 64
)

// mark returns the 32-bit hash of an NHS number or user ID.
func mark(name []byte) uint32 { return crc32.ChecksumIEEE(name) }

// group holds marks with a common prefix.
type group struct{ begin, marks string }

// groups sorts and deduplicates marks in place, and groups them by prefix.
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
		for n < min(len(marks), maxGroupMarks) && beginOf(marks[n]) == beginOf(marks[0]) {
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

// Key returns the key of the block's record. home is the subject that holds the shard's blocks.
func (b *Block) Key(home record.Subject) record.Key {
	return record.Key{Subject: home, Table: record.AuditBlocks, Rest: blockRest(b.Log, b.After, uint64(b.Part))}
}

// Write returns the write that stores and indexes the block. The record expires keep after its last entry.
func (b *Block) Write(home record.Subject, keep time.Duration) (record.Write, error) {
	body, err := b.encode()
	if err != nil {
		return record.Write{}, err
	}
	w := record.Write{Key: b.Key(home), Version: 1, Body: body}
	last := b.End()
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
	at, _ := time.Parse(timeForm, index.Document(w.Document).First(fieldTime)) // Block.Write formatted it
	return at
}

func (g group) value(at string) []byte { return []byte(g.begin + "\x00" + at + "\x00" + g.marks) }

// separator joins the parts of a block's key in a search result. It never occurs in a home subject.
const separator = "|"

// blockSpan limits the time between a block's first and last entries. A longer backlog is split into several blocks.
const blockSpan = 48 * time.Hour

// BlockTimeRange returns the range of end times of the blocks that may match q.
func (q *Query) BlockTimeRange() (from, to time.Time) {
	return q.From, q.To.Add(blockSpan)
}

// QueryBlocks is the name of the query for blocks; DecodeBlockSearch makes it on another node.
const QueryBlocks = "audit/blocks/2"

// scanFactor is the number of blocks that a search may scan per permitted result. Beyond that, the caller must narrow
// the time range.
const scanFactor = 8

// BlockSearch returns a search for up to limit blocks that end between from and to. A result may contain no matching entry.
func (q *Query) BlockSearch(from, to time.Time, limit int) *index.Query {
	args := strings.Join([]string{string(q.Person), q.User, from.UTC().Format(timeForm), to.UTC().Format(timeForm), strconv.Itoa(limit)}, "\x00")
	return makeBlocks(string(q.Person), q.User, from.UTC().Format(timeForm), to.UTC().Format(timeForm), limit, []byte(args))
}

// filedArgument marks the arguments of a FiledBlockSearch.
const filedArgument = "\x00filed"

// FiledBlockSearch returns a search for up to limit blocks that are filed between from and to. A block is filed at its
// end, unless it is late (see [PrepareBlockWrite]). Each block is therefore in only one of several adjacent ranges.
func FiledBlockSearch(from, to time.Time, limit int) *index.Query {
	return onlyFiled(new(Query).BlockSearch(from, to, limit), to.UTC().Format(timeForm))
}

// onlyFiled makes a search skip the blocks that are filed after to.
func onlyFiled(q *index.Query, to string) *index.Query {
	check := q.Check
	q.Args = append(q.Args, filedArgument...)
	q.Check = func(d index.Document) (index.Match, bool) {
		for at := range d.Values(fieldTime) {
			if at > to {
				return index.Match{}, false
			}
		}
		return check(d)
	}
	return q
}

// SlotOf returns the Query.Slots of a search in a subject's shard, or in all shards if the subject is empty.
func SlotOf(subject record.Subject) *index.SlotRange {
	if subject == "" {
		return nil
	}
	slot := uint16(subject.Slot())
	return &index.SlotRange{Low: slot, High: slot}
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
		Profile: profile(), Slots: SlotOf(record.Subject(person)), Limit: limit, MaxPostings: scanFactor * limit,
		Name: QueryBlocks, Args: args, Any: [][]index.Criterion{now},
		Check: func(d index.Document) (index.Match, bool) {
			return index.Match{Subject: d.First(fieldTime) + separator + d.First(fieldBlock), Score: 1}, true
		},
	}
	if person != "" || user != "" {
		q.Any = append(q.Any, before)
	}
	return q
}

// named returns the criteria that find a name's mark under either prefix length.
func named(begin, marks index.Field, name string) []index.Criterion {
	text := fmt.Sprintf("%08x", mark([]byte(name)))
	return []index.Criterion{
		{Fields: []index.Field{begin}, Op: index.Equal, Values: []string{text[:manyDigits], text[:fewDigits]}},
		{Fields: []index.Field{marks}, Op: index.Wildcard, Values: []string{"*" + text + "*"}},
	}
}

// DecodeBlockSearch is the index.QueryMaker of QueryBlocks.
func DecodeBlockSearch(args []byte) (*index.Query, error) {
	args, filed := bytes.CutSuffix(args, []byte(filedArgument))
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
	q := makeBlocks(parts[0], parts[1], parts[2], parts[3], limit, slices.Clone(args))
	if filed {
		q = onlyFiled(q, parts[3])
	}
	return q, nil
}

// FoundBlock is a search result: a block's key and the time of its last entry, in Unix seconds.
type FoundBlock struct {
	Key  record.Key
	Time int64
	// If set, Sealed holds the block, which was found in a volume.
	Sealed *SealedBlock
}

// ParseFound decodes a search match. Sorting matches as text sorts the blocks by time.
func ParseFound(of string) (b FoundBlock, ok bool) {
	parts := strings.SplitN(of, separator, 3)
	if len(parts) != 3 {
		return b, false
	}
	at, err := time.Parse(timeForm, parts[0])
	key := record.Key{Subject: record.Subject(parts[1]), Table: record.AuditBlocks, Rest: parts[2]}
	return FoundBlock{Key: key, Time: at.Unix()}, err == nil
}
