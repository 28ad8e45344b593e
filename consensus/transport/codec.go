package transport

import (
	"encoding/binary"
	"fmt"
	"time"

	"github.com/hashicorp/raft"
)

// sender identifies the remote end of a connection. It fills in raft's RPCHeader, so the sender's identity is not sent
// in each message. Raft's deprecated fields are omitted too, since raft reads them only when the header is empty.
type sender struct{ id, address []byte }

func (s sender) header(version uint64) raft.RPCHeader {
	return raft.RPCHeader{ProtocolVersion: raft.ProtocolVersion(version), ID: s.id, Addr: s.address}
}

func appendVersion(buf []byte, h raft.RPCHeader) []byte {
	return binary.AppendUvarint(buf, uint64(h.ProtocolVersion))
}

func appendUints(buf []byte, values ...uint64) []byte {
	for _, v := range values {
		buf = binary.AppendUvarint(buf, v)
	}
	return buf
}

// encodeAppend encodes r with only the given entries, which follow prevIndex.
func encodeAppend(buf []byte, r *raft.AppendEntriesRequest, prevIndex, prevTerm uint64, entries []*raft.Log) []byte {
	buf = appendVersion(buf, r.RPCHeader)
	buf = appendUints(buf, r.Term, prevIndex, prevTerm, r.LeaderCommitIndex, uint64(len(entries)))
	expected := prevIndex + 1
	for _, l := range entries {
		buf = binary.AppendVarint(buf, int64(l.Index-expected))
		buf = binary.AppendUvarint(buf, l.Term)
		buf = append(buf, byte(l.Type))
		buf = appendBytes(buf, l.Data)
		buf = appendBytes(buf, l.Extensions)
		buf = appendTime(buf, l.AppendedAt)
		expected = l.Index + 1
	}
	return buf
}

// entryOverhead is an upper bound on an entry's encoded size, excluding its data and extensions. smallestEntry is a
// lower bound.
const (
	entryOverhead = 48
	smallestEntry = 6
)

// decodeAppend decodes a request and caps its commit index at its last entry. A raft leader reads its last index and
// its commit index at different times, so the commit index may lie beyond the request. A former leader with uncommitted
// entries at those indexes would wrongly commit them.
func decodeAppend(data []byte, from sender) (*raft.AppendEntriesRequest, error) {
	b := body{rest: data}
	r := &raft.AppendEntriesRequest{RPCHeader: from.header(b.uint())}
	r.Term, r.PrevLogEntry, r.PrevLogTerm, r.LeaderCommitIndex = b.uint(), b.uint(), b.uint(), b.uint()
	n, last := b.count(smallestEntry), r.PrevLogEntry
	if n > 0 {
		logs := make([]raft.Log, n)
		r.Entries = make([]*raft.Log, n)
		for i := range logs {
			l := &logs[i]
			l.Index = last + 1 + uint64(b.int())
			l.Term, l.Type = b.uint(), raft.LogType(b.byte())
			l.Data, l.Extensions, l.AppendedAt = b.bytes(), b.bytes(), b.time()
			if len(l.Extensions) == 0 {
				l.Extensions = nil
			}
			last, r.Entries[i] = l.Index, l
		}
	}
	r.LeaderCommitIndex = min(r.LeaderCommitIndex, last)
	return r, b.end()
}

// Raft ignores time zones. The zero time needs a flag, because UnixNano cannot represent it.
func appendTime(buf []byte, t time.Time) []byte {
	if t.IsZero() {
		return append(buf, 0)
	}
	return binary.AppendVarint(append(buf, 1), t.UnixNano())
}

func (b *body) time() time.Time {
	if !b.bool() {
		return time.Time{}
	}
	return time.Unix(0, b.int())
}

func encodeAppendResponse(buf []byte, r *raft.AppendEntriesResponse) []byte {
	buf = appendVersion(buf, r.RPCHeader)
	buf = appendUints(buf, r.Term, r.LastLog)
	return appendBool(appendBool(buf, r.Success), r.NoRetryBackoff)
}

func decodeAppendResponse(data []byte, from sender, r *raft.AppendEntriesResponse) error {
	b := body{rest: data}
	b.appendResponse(from, r)
	return b.end()
}

func (b *body) appendResponse(from sender, r *raft.AppendEntriesResponse) {
	r.RPCHeader = from.header(b.uint())
	r.Term, r.LastLog = b.uint(), b.uint()
	r.Success, r.NoRetryBackoff = b.bool(), b.bool()
}

func encodeVote(buf []byte, r *raft.RequestVoteRequest) []byte {
	buf = appendVersion(buf, r.RPCHeader)
	return appendBool(appendUints(buf, r.Term, r.LastLogIndex, r.LastLogTerm), r.LeadershipTransfer)
}

func decodeVote(data []byte, from sender) (*raft.RequestVoteRequest, error) {
	b := body{rest: data}
	r := &raft.RequestVoteRequest{RPCHeader: from.header(b.uint())}
	r.Term, r.LastLogIndex, r.LastLogTerm, r.LeadershipTransfer = b.uint(), b.uint(), b.uint(), b.bool()
	return r, b.end()
}

func encodeVoteResponse(buf []byte, r *raft.RequestVoteResponse) []byte {
	buf = appendUints(appendVersion(buf, r.RPCHeader), r.Term)
	return appendBool(buf, r.Granted)
}

func decodeVoteResponse(data []byte, from sender, r *raft.RequestVoteResponse) error {
	b := body{rest: data}
	r.RPCHeader, r.Term, r.Granted = from.header(b.uint()), b.uint(), b.bool()
	return b.end()
}

func encodePreVote(buf []byte, r *raft.RequestPreVoteRequest) []byte {
	return appendUints(appendVersion(buf, r.RPCHeader), r.Term, r.LastLogIndex, r.LastLogTerm)
}

func decodePreVote(data []byte, from sender) (*raft.RequestPreVoteRequest, error) {
	b := body{rest: data}
	r := &raft.RequestPreVoteRequest{RPCHeader: from.header(b.uint())}
	r.Term, r.LastLogIndex, r.LastLogTerm = b.uint(), b.uint(), b.uint()
	return r, b.end()
}

func encodePreVoteResponse(buf []byte, r *raft.RequestPreVoteResponse) []byte {
	buf = appendUints(appendVersion(buf, r.RPCHeader), r.Term)
	return appendBool(buf, r.Granted)
}

func decodePreVoteResponse(data []byte, from sender, r *raft.RequestPreVoteResponse) error {
	b := body{rest: data}
	r.RPCHeader, r.Term, r.Granted = from.header(b.uint()), b.uint(), b.bool()
	return b.end()
}

func encodeTimeoutNow(buf []byte, r *raft.TimeoutNowRequest) []byte {
	return appendVersion(buf, r.RPCHeader)
}

func decodeTimeoutNow(data []byte, from sender) (*raft.TimeoutNowRequest, error) {
	b := body{rest: data}
	r := &raft.TimeoutNowRequest{RPCHeader: from.header(b.uint())}
	return r, b.end()
}

func encodeTimeoutNowResponse(buf []byte, r *raft.TimeoutNowResponse) []byte {
	return appendVersion(buf, r.RPCHeader)
}

func decodeTimeoutNowResponse(data []byte, from sender, r *raft.TimeoutNowResponse) error {
	b := body{rest: data}
	r.RPCHeader = from.header(b.uint())
	return b.end()
}

func encodeSnapshot(buf []byte, r *raft.InstallSnapshotRequest) []byte {
	buf = appendVersion(buf, r.RPCHeader)
	buf = appendUints(buf, uint64(r.SnapshotVersion), r.Term, r.LastLogIndex, r.LastLogTerm, r.ConfigurationIndex, uint64(r.Size))
	return appendBytes(buf, r.Configuration)
}

// decodeSnapshot returns a request that does not alias data.
func decodeSnapshot(data []byte, from sender) (*raft.InstallSnapshotRequest, error) {
	b := body{rest: data}
	r := &raft.InstallSnapshotRequest{RPCHeader: from.header(b.uint())}
	r.SnapshotVersion = raft.SnapshotVersion(b.uint())
	r.Term, r.LastLogIndex, r.LastLogTerm, r.ConfigurationIndex = b.uint(), b.uint(), b.uint(), b.uint()
	size := b.uint()
	r.Configuration = append([]byte(nil), b.bytes()...)
	if size > 1<<62 {
		b.fail("size")
	}
	r.Size = int64(size)
	return r, b.end()
}

func encodeSnapshotResponse(buf []byte, r *raft.InstallSnapshotResponse) []byte {
	buf = appendUints(appendVersion(buf, r.RPCHeader), r.Term)
	return appendBool(buf, r.Success)
}

func decodeSnapshotResponse(data []byte, from sender, r *raft.InstallSnapshotResponse) error {
	b := body{rest: data}
	r.RPCHeader, r.Term, r.Success = from.header(b.uint()), b.uint(), b.bool()
	return b.end()
}

// A rejection's body is a one-byte reason followed by text.
const maxRefusalText = 512

func encodeRejection(buf []byte, why rejectReason, text string) []byte {
	return append(append(buf, byte(why)), text[:min(len(text), maxRefusalText)]...)
}

func decodeRejection(data []byte) error {
	if len(data) == 0 {
		return ErrCorrupt
	}
	switch rejectReason(data[0]) {
	case rejectedUnknownGroup:
		return ErrUnknownGroup
	case rejectedBusy:
		return fmt.Errorf("%w: refused there", ErrPeerBusy)
	case rejectedClosed:
		return fmt.Errorf("%w there", ErrClosed)
	case rejectedUnsupported:
		return ErrUnsupported
	default:
		return &RemoteError{string(data[1:])}
	}
}
