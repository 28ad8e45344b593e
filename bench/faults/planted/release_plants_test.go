package planted

// releasePlants break the rules that let a member show an entry before its leader.
func releasePlants() []plant {
	return []plant{
		{
			name: "a leased leader reads past a release", leases: true,
			edits: []edit{{"cluster/shard/lease_holder.go", "ahead.UpTo(tenure.Released)", "ahead.UpTo(0)"}},
			pkg:   "./cluster", test: "^TestALeasedReadAtTheLeaderWaitsForARelease$",
		},
		{
			name: "a leader's barrier ignores a release", leases: true,
			edits: []edit{{"cluster/shard/lease/tenure.go", "max(t.Marker, t.Released)", "t.Marker"}},
			pkg:   "./cluster", test: "^TestALeadersBarrierWaitsForARelease$",
		},
		{
			name: "a follower's barrier ignores a release", leases: true,
			edits: []edit{{"cluster/shard/read_index.go", "max(at.index, report.Released)", "report.Visible"}},
			pkg:   "./cluster", test: "^TestAFollowersBarrierWaitsForARelease$",
		},
		{
			name: "a follower shows what is released to another", leases: true,
			edits: []edit{{
				"cluster/shard/read_index.go",
				"followerReadIndex(r, report.Visible, asked)", "followerReadIndex(r, max(report.Visible, report.Released), asked)",
			}},
			pkg: "./cluster", test: "^TestAFollowerShowsNoEntryThatIsOnlyReleased$",
		},
		{
			name: "a rejection ignores a release", leases: true,
			edits: []edit{{"cluster/shard/await.go", "tenure.IsCurrent(place.Index)", "tenure.ShowsMarker(place.Index)"}},
			pkg:   "./cluster", test: "^TestARejectionAtTheLeaderSeesARelease$",
		},
		{
			name: "a cut omits a release", leases: true, backups: true,
			edits: []edit{{"cluster/shard/hold.go", "max(visible, g.released.Load())", "visible"}},
			pkg:   "./cluster", test: "^TestACutIncludesARelease$",
		},
		{
			name: "an entry is released during a hold", leases: true, backups: true,
			edits: []edit{{"cluster/shard/release.go", "!leads || g.hold.term == term", "!leads"}},
			pkg:   "./cluster", test: "^TestNothingIsReleasedDuringAHold$",
		},
		{
			name: "a release overlooks every holder", leases: true,
			edits: []edit{{"cluster/shard/lease/ledger.go", "server == member", "server == member || member != \"\""}},
			pkg:   "./cluster", test: "^TestAReleaseWaitsForTheOtherHolders$",
		},
		{
			name: "a writer does not wait for its member", leases: true,
			edits: []edit{{"cluster/shard/propose_remote.go", "err = s.awaitMember(ctx, from.member, released)", "err = nil"}},
			pkg:   "./cluster", test: "^TestAWriterWaitsForItsMember$",
		},
	}
}
