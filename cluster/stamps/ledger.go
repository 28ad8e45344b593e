package stamps

import "slices"

// Stamp says how far a directory has come with one peer. The zero value precedes everything.
type Stamp struct {
	// Run numbers the directory's runs from 1, and ID tells apart the runs to which two copies gave the same number.
	Run uint64 `json:"run"`
	ID  uint64 `json:"id"`
	// Count is the number of stamps in the run so far.
	Count uint64 `json:"count"`
}

// MaxRuns is the number of runs that a directory remembers for one peer.
const MaxRuns = 32

// History holds the stamps that a directory has shown to one peer.
type History struct {
	// Runs has the last stamp of each run, oldest first.
	Runs []Stamp `json:"runs"`
	// Forgotten is the highest number that a run may have had which is no longer listed.
	Forgotten uint64 `json:"forgotten,omitempty"`
}

// Lacks reports whether the directory has certainly never shown a stamp.
func (h History) Lacks(s Stamp) bool {
	if s.Run <= h.Forgotten {
		return false
	}
	return !slices.ContainsFunc(h.Runs, func(last Stamp) bool {
		return last.Run == s.Run && last.ID == s.ID && last.Count >= s.Count
	})
}

// last returns the latest stamp, or the zero value.
func (h History) last() Stamp {
	if len(h.Runs) == 0 {
		return Stamp{}
	}
	return h.Runs[len(h.Runs)-1]
}

// Note is what one node says to another about the two of them.
type Note struct {
	// Shown is the sender's history with the recipient, and Held the recipient's latest stamp that the sender has seen.
	Shown History `json:"shown"`
	Held  Stamp   `json:"held"`
}

// Peer is a ledger's entry for another server.
type Peer struct {
	Note
	// Address is where the peer was last connected.
	Address string `json:"address"`
	// running means that the last call of Advance included the peer. It is not stored, so each start begins a run.
	running bool
}

// Ledger holds a directory's stamps. It is stored as JSON. The zero value is empty.
type Ledger struct {
	// Peers is keyed by server ID.
	Peers map[string]*Peer `json:"peers,omitempty"`
	// Runs counts the runs with all peers. Forgotten is the highest number of a run with a peer that has been forgotten.
	Runs      uint64 `json:"runs,omitempty"`
	Forgotten uint64 `json:"forgotten,omitempty"`
}

// NoteFor returns the note for a server. It shares no memory with the ledger.
func (l *Ledger) NoteFor(server string) Note {
	p := l.Peers[server]
	if p == nil {
		return Note{Shown: History{Forgotten: l.Forgotten}}
	}
	note := p.Note
	note.Shown.Runs = slices.Clone(note.Shown.Runs)
	return note
}

// peer returns the entry of a server, which it creates if necessary.
func (l *Ledger) peer(server string) *Peer {
	if l.Peers == nil {
		l.Peers = map[string]*Peer{}
	}
	if l.Peers[server] == nil {
		l.Peers[server] = &Peer{Note: l.NoteFor(server)}
	}
	return l.Peers[server]
}

// Advance makes the next stamp for each connected server, whose addresses are given. A run that begins gets the given ID,
// which must be random. The caller must store the ledger durably before it shows a note to a peer's [Ledger.Keep].
func (l *Ledger) Advance(connected map[string]string, id uint64) {
	for server, p := range l.Peers {
		if _, still := connected[server]; !still {
			p.running = false
		}
	}
	began := l.Runs + 1
	for server, address := range connected {
		p := l.peer(server)
		h := &p.Shown
		if !p.running {
			l.Runs = began
			h.Runs = append(h.Runs, Stamp{Run: began, ID: id})
		}
		if len(h.Runs) > MaxRuns {
			h.Forgotten = h.Runs[0].Run
			h.Runs = slices.Delete(h.Runs, 0, 1)
		}
		h.Runs[len(h.Runs)-1].Count++
		p.Address, p.running = address, true
	}
}

// Verdict is the result of comparing a peer's note with the ledger.
type Verdict uint8

// The verdicts.
const (
	// Agreed means that each directory has the stamp that the other holds.
	Agreed Verdict = iota
	// PeerIsOlder means that the peer's directory lacks a stamp that it has shown. Its note may only have been delayed,
	// so this justifies no more than refusing a connection.
	PeerIsOlder
	// SelfIsOlder means that this directory lacks a stamp that the peer holds, and that nothing discredits the peer.
	SelfIsOlder
	// Parted means that each lacks a stamp, as when copies of two nodes have run together. Neither is a witness.
	Parted
)

// Compare judges a server's note.
func (l *Ledger) Compare(server string, theirs Note) Verdict {
	ours := l.NoteFor(server)
	selfIsOlder, peerIsOlder := ours.Shown.Lacks(theirs.Held), theirs.Shown.Lacks(ours.Held)
	switch {
	case selfIsOlder && peerIsOlder:
		return Parted
	case selfIsOlder:
		return SelfIsOlder
	case peerIsOlder:
		return PeerIsOlder
	}
	return Agreed
}

// Keep keeps the latest stamp in a note that a server has shown after storing it, unless the note is disputed.
func (l *Ledger) Keep(server string, theirs Note) {
	if l.Compare(server, theirs) == Agreed {
		l.peer(server).Held = theirs.Shown.last()
	}
}

// Forget removes a server that is not expected to return. If it does, its stamp is not judged.
func (l *Ledger) Forget(server string) {
	if p := l.Peers[server]; p != nil {
		l.Forgotten = max(l.Forgotten, p.Shown.last().Run)
		delete(l.Peers, server)
	}
}
