package rpc

import "strconv"

// The kinds of RPC between nodes. The values are part of the wire format and must not change between releases.
const (
	// CallProve has a leader confirm its leadership and return its visible index.
	CallProve byte = 1
	// CallPropose has a leader replicate a command.
	CallPropose byte = 2
	// CallSettle waits until a node has caught up with all acknowledged writes in every shard.
	CallSettle byte = 3
	// CallVisible fetches the visible indexes of the shards that a node leads; see roundBatcher.
	CallVisible byte = 4
	// CallTurn and CallTurnEnd acquire and release a turn.
	CallTurn    byte = 5
	CallTurnEnd byte = 6
	// CallView, CallRead and CallSearch read from a remote replica.
	CallView   byte = 7
	CallRead   byte = 8
	CallSearch byte = 9
	// CallDrain waits until a leader has run all due timers.
	CallDrain byte = 10
	// CallDeliver waits until a leader has delivered its pending events.
	CallDeliver byte = 11
	// CallExchange fetches a node's payload for a periodic exchange.
	CallExchange byte = 12
	// CallProposeAll is the batch form of CallPropose. It carries no turns.
	CallProposeAll byte = 13
	// CallClock reads a node's wall clock; see OtherClocks.
	CallClock byte = 14
	// CallHintedView is like CallView, but lists the records to prefetch.
	CallHintedView byte = 15
	// The following RPCs use JSON and serve administration and placement.
	CallJoin     byte = 16
	CallGroups   byte = 17
	CallOpen     byte = 18
	CallStep     byte = 19
	CallChecksum byte = 20
	CallOutbox   byte = 21
	// CallHistory fetches the tail of a leader's log; see HistoryRequest.
	CallHistory byte = 22
	// CallSplit fetches a node's claims and checks whether its replica is ready to split.
	CallSplit byte = 23
	// CallMerge asks a node whether its replicas are ready for the next step of a merge.
	CallMerge byte = 24
	// CallWalk fetches the next page of subjects in a snapshot.
	CallWalk byte = 25
	// CallRelay has a node forward another RPC, to a server that the caller cannot reach.
	CallRelay byte = 29
	// CallBackup carries all requests from the backup coordinator; see package backup.
	CallBackup byte = 30
	// CallMeasure has a node measure the bandwidth of some of its links.
	CallMeasure byte = 31
	// CallSilence asks a node about its replicas and its contact with their members.
	CallSilence byte = 32
	// CallRestored asks a node what it was restored from. Only a node whose restored cluster has yet to form sends it.
	CallRestored byte = 33
	// CallCopy fetches the CopyClaim of a node's replica.
	CallCopy byte = 36
	// CallSlowRequests fetches a node's recent slow requests.
	CallSlowRequests byte = 40
	// CallPromise asks a voter for promises, from which read leases are made.
	CallPromise byte = 48
	// CallHolders asks a voter to whom it has promises.
	CallHolders byte = 49
	// CallTables fetches the log index from which some tables of the control group have not changed.
	CallTables byte = 50
	// CallStamp shows a peer how far the caller's data directory has come; see package stamps.
	CallStamp byte = 51
	// CallProposeNear is like CallProposeAll, but can name a member to which the leader may release the commands, and a
	// premise on which they depend.
	CallProposeNear byte = 52
	// CallShown waits briefly until a replica shows a log index.
	CallShown byte = 53
)

// MaxCallBytes limits an RPC message. It fits the largest record with its metadata.
const MaxCallBytes = 2 << 20

// IsProposal reports whether a kind of RPC, timed or not, takes commands to a leader.
func IsProposal(kind byte) bool {
	kind &^= Timed
	return kind == CallPropose || kind == CallProposeAll || kind == CallProposeNear
}

// CallName returns the name of an RPC kind.
func CallName(kind byte) string {
	switch kind {
	case CallProve:
		return "prove"
	case CallPromise:
		return "promise"
	case CallHolders:
		return "holders"
	case CallTables:
		return "tables"
	case CallStamp:
		return "stamp"
	case CallCopy:
		return "copy"
	case CallPropose, CallProposeNear:
		return "propose"
	case CallShown:
		return "shown"
	case CallSettle:
		return "settle"
	case CallVisible:
		return "visible"
	case CallTurn:
		return "turn"
	case CallTurnEnd:
		return "turn-end"
	case CallView, CallHintedView:
		return "view"
	case CallRead:
		return "read"
	case CallSearch:
		return "search"
	case CallExchange:
		return "told"
	case CallClock:
		return "clock"
	case CallJoin:
		return "join"
	case CallGroups:
		return "groups"
	case CallOpen:
		return "open"
	case CallStep:
		return "step"
	case CallChecksum:
		return "checksum"
	case CallHistory:
		return "history"
	case CallMeasure:
		return "measure"
	case CallSilence:
		return "silence"
	case CallRestored:
		return "restored"
	case CallRelay:
		return "relay"
	case CallWalk:
		return "walk"
	case CallMerge:
		return "merge"
	case CallSplit:
		return "split"
	}
	return strconv.Itoa(int(kind))
}
