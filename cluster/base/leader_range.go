package base

import "vertebra/storage/record"

// LeaderRange maps a range of slots to the address of its leader.
type LeaderRange struct {
	// First and Last are the inclusive bounds of the range.
	First, Last record.Slot
	// GRPC is the leader's address for clients.
	GRPC string
}
