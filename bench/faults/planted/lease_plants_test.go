package planted

// leasePlants each remove one safeguard of read leases. The tests that find them start no node.
func leasePlants() []plant {
	return []plant{
		{
			name: "a promise counts below its floor", leases: true,
			edits: []edit{{"cluster/shard/lease/held.go", "p.Floor <= reached && ", ""}},
			pkg:   "./cluster/shard/lease", test: "^TestLease$",
		},
		{
			name: "a copied state counts as the log", leases: true,
			edits: []edit{{"cluster/shard/lease/members.go", "min(l.Visible, l.Committed)", "l.Visible"}},
			pkg:   "./cluster/shard/lease", test: "^TestLease$",
		},
		{
			name: "half of the voters make a lease", leases: true,
			edits: []edit{{"cluster/shard/lease/held.go", "len(voters)/2 + 1", "(len(voters) + 1) / 2"}},
			pkg:   "./cluster/shard/lease", test: "^TestLease$",
		},
		{
			name: "a non-voter counts itself", leases: true,
			edits: []edit{{"cluster/shard/lease/held.go", "slices.Contains(voters, self)", "len(voters) > 0"}},
			pkg:   "./cluster/shard/lease", test: "^TestLease$",
		},
		{
			name: "a holder ignores its latest voters", leases: true,
			edits: []edit{{
				"cluster/shard/lease/held.go",
				"enough && earlierEnough", "earlierEnough",
			}},
			pkg: "./cluster/shard/lease", test: "^TestLease$",
		},
		{
			name: "a holder ignores the earlier voters", leases: true,
			edits: []edit{{"cluster/shard/lease/held.go", "log.Members.EarlierVoters", "log.Members.Voters"}},
			pkg:   "./cluster/shard/lease", test: "^TestLease$",
		},
		{
			name: "a holder forgets its erased log", leases: true,
			edits: []edit{{"cluster/shard/lease/held.go", "reached < log.Erased", "false"}},
			pkg:   "./cluster/shard/lease", test: "^TestLease$",
		},
		{
			name: "one voter excuses a holder", leases: true,
			edits: []edit{{"cluster/shard/lease/ledger.go", "(len(indexes)-1)/2", "len(indexes)-1"}},
			pkg:   "./cluster/shard/lease", test: "^TestExcuses$",
		},
		{
			name: "a delayed excuse covers later entries", leases: true,
			edits: []edit{{"cluster/shard/lease/ledger.go", "index >= e.others", "true"}},
			pkg:   "./cluster/shard/lease", test: "^TestExcuses$",
		},
		{
			name: "an excuse from another term counts", leases: true,
			edits: []edit{{"cluster/shard/lease/ledger.go", "term != l.term || ", ""}},
			pkg:   "./cluster/shard/lease", test: "^TestExcuses$",
		},
		{
			name: "a leader ignores a removed server's lease", leases: true,
			edits: []edit{{
				"cluster/shard/lease/ledger.go",
				"holder != l.leader", "holder != l.leader && members.Has(holder)",
			}},
			pkg: "./cluster/shard/lease", test: "^TestExcuses$",
		},
		{
			name: "a server that is no member gets a promise", leases: true,
			edits: []edit{{"cluster/shard/lease/promises.go", "!log.Members.Has(to)", "false"}},
			pkg:   "./cluster/shard/lease", test: "^TestHolders$",
		},
		{
			name: "the voter waits no longer than the holder", leases: true,
			edits: []edit{{"cluster/shard/lease/promises.go", "now.Add(VoterDuration)", "now.Add(HolderDuration)"}},
			pkg:   "./cluster/shard/lease", test: "^TestHolders$",
		},
		{
			name: "a node that starts assumes no promise", leases: true,
			edits: []edit{{"cluster/shard/lease/promises.go", "p.Started.Add(VoterDuration)", "p.Started"}},
			pkg:   "./cluster/shard/lease", test: "^TestHolders$",
		},
		{
			name: "a node that starts has no floor", leases: true,
			edits: []edit{{
				"cluster/shard/lease/promises.go",
				"return s.floor, true", "if p.Holders(now).Unknown { s.floor = 1 }; return s.floor, true",
			}},
			pkg: "./cluster/shard/lease", test: "^TestFloors$",
		},
		{
			name: "a floor ignores an erased log", leases: true,
			edits: []edit{{"cluster/shard/lease/members.go", "max(l.Last, l.Erased)", "l.Last"}},
			pkg:   "./cluster/shard/lease", test: "^TestFloors$",
		},
		{
			name: "a change does not wait for the previous one", leases: true,
			edits: []edit{{"cluster/shard/lease/members.go", "m.Index <= visible", "true"}},
			pkg:   "./cluster/shard", test: "^TestChangeWaitsUntilTheLastIsVisible$",
		},
		{
			name: "a holder waits for no pending entry", leases: true,
			edits: []edit{{"cluster/shard/lease_holder.go", "ahead = h.pending.Above(visible)", ""}},
			pkg:   "./cluster/shard", test: "^TestLeasedReadWaitsForPendingEntries$",
		},
		{
			name: "a deposed leader waits for no pending entry", leases: true,
			edits: []edit{{"cluster/shard/lease/tenure.go", "t.Leading && visible", "visible"}},
			pkg:   "./cluster/shard", test: "^TestLeasedReadWaitsForPendingEntries$",
		},
		{
			name: "a promise counts from its response", leases: true,
			edits: []edit{{
				"cluster/shard/lease_renewal.go",
				"promise.Floor = floors[i]", "promise.Floor, promise.Asked = floors[i], h.pauses.now()",
			}},
			pkg: "./cluster/shard", test: "^TestPromiseCountsFromItsRequest$",
		},
		{
			name: "a new leader reads before its marker is visible", leases: true,
			edits: []edit{{"cluster/shard/lease/tenure.go", "return t.Needed(), ", "return 0, "}},
			pkg:   "./cluster/shard", test: "^TestNewLeaderServesNoReadBeforeItsMarker$",
		},
		{
			name: "a new leader reports an index before its marker", leases: true,
			edits: []edit{{"cluster/shard/lease/tenure.go", " && visible >= t.Marker", ""}},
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
		{
			name: "a read ignores the host's clock", leases: true, pauses: true,
			edits: []edit{{"cluster/shard/pauses.go", "g.timing != lease.OutsideClock || on == (reliance{})", "true"}},
			pkg:   "./cluster", test: "^TestNoReadIsStaleAfterAPause$",
		},
		{
			name: "a host clock that steps back ends no lease", leases: true, pauses: true,
			edits: []edit{{"cluster/shard/lease/clock.go", "outside < max(least, 0)", "outside < max(least, 0) && false"}},
			pkg:   "./cluster", test: "^TestNoReadIsStaleAfterAPause$",
		},
		{
			name: "a read reuses an earlier response of the clock server", leases: true, pauses: true,
			edits: []edit{{
				"cluster/shard/outside/servers.go",
				"\tdefer readtrace.From(ctx)", "\tif floor, err := s.Floor(); err == nil {\n\t\treturn floor, nil\n\t}\n\tdefer readtrace.From(ctx)",
			}},
			pkg: "./cluster", test: "^TestNoReadIsStaleAfterAPauseWithAClockServer$",
		},
		{
			name: "a virtual machine trusts its own clocks", leases: true, pauses: true,
			edits: []edit{{"cluster/shard/lease/clock.go", "return SameKernel", "return OwnClocks"}},
			pkg:   "./cluster", test: "^TestNoReadIsStaleAfterAPause$",
		},
	}
}
