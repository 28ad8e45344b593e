package planted

// leasePlants each remove one safeguard of read leases. The tests that find them start no node.
func leasePlants() []plant {
	return []plant{
		{
			name: "a new leader ignores a removed server's lease", leases: true,
			edits: []edit{{"cluster/shard/lease/ledger.go", "members.SinceRemoval < LeaderDuration", "false"}},
			pkg:   "./cluster/shard/lease", test: "^TestEarlierLeases$",
		},
		{
			name: "a new leader ignores the leases of non-voters", leases: true,
			edits: []edit{{"cluster/shard/lease/ledger.go", "s.ID != l.leader", "s.ID != l.leader && s.Suffrage == raft.Voter"}},
			pkg:   "./cluster/shard/lease", test: "^TestEarlierLeases$",
		},
		{
			name: "every leader of a split shard skips the wait", leases: true,
			edits: []edit{{"cluster/shard/lease/ledger.go", " && e.Term == firstTerm", ""}},
			pkg:   "./cluster/shard/lease", test: "^TestEarlierLeases$",
		},
		{
			name: "reports of silence count after a change of voters", leases: true,
			edits: []edit{{"cluster/shard/lease/ledger.go", " || members.SinceChange < LeaderDuration", ""}},
			pkg:   "./cluster/shard/lease", test: "^TestReportsOfSilence$",
		},
		{
			name: "reports of silence count among uncommitted voters", leases: true,
			edits: []edit{{"cluster/shard/lease/ledger.go", "!members.Committed || ", ""}},
			pkg:   "./cluster/shard/lease", test: "^TestReportsOfSilence$",
		},
		{
			name: "a lease is granted in an uncommitted configuration", leases: true,
			edits: []edit{{"cluster/shard/lease/members.go", "m.Committed && ", ""}},
			pkg:   "./cluster/shard/lease", test: "^TestGrants$",
		},
		{
			name: "a lease is granted to a server that is no member", leases: true,
			edits: []edit{{"cluster/shard/lease/members.go", "return s.ID == server", "return true"}},
			pkg:   "./cluster/shard/lease", test: "^TestGrants$",
		},
		{
			name: "the leader waits no longer than the holder", leases: true,
			edits: []edit{{"cluster/shard/lease/ledger.go", "l.expiries[to] = now.Add(LeaderDuration)", "l.expiries[to] = now.Add(HolderDuration)"}},
			pkg:   "./cluster/shard/lease", test: "^TestGrants$",
		},
		{
			name: "a new leader reads before its marker is visible", leases: true,
			edits: []edit{{"cluster/shard/lease/held.go", "return t.Marker, ", "return 0, "}},
			pkg:   "./cluster/shard", test: "^TestNewLeaderServesNoReadBeforeItsMarker$",
		},
		{
			name: "a new leader reports an index before its marker", leases: true,
			edits: []edit{{"cluster/shard/lease/held.go", " && visible >= t.Marker", ""}},
			pkg:   "./cluster/shard", test: "^TestNewLeaderServesNoReadBeforeItsMarker$",
		},
		{
			name: "a leased read ignores an installed snapshot", leases: true,
			edits: []edit{{"cluster/shard/restore.go", "r.Lease.pending.Cover(r.State.AppliedIndex())", ""}},
			pkg:   "./cluster/shard", test: "^TestInstalledSnapshotConflictsWithEveryRead$",
		},
		{
			name: "a declining node uses its lease", leases: true,
			edits: []edit{{"cluster/shard/lease_holder.go", " || h.replica.Host.ReadLeases.Declines()", ""}},
			pkg:   "./cluster/shard", test: "^TestDecliningEndsALeaseAtOnce$",
		},
	}
}
