package planted

import "time"

// edit replaces a text that a source file has exactly once.
type edit struct{ file, old, new string }

// plant is an injected bug and the fault mix or test that should detect it, in addition to the simulator.
type plant struct {
	name  string
	edits []edit
	// slow adds a legitimate delay that exposes the bug. It must cause no violation on its own.
	slow []edit
	// mix, nodes and during configure the fault runs.
	mix    string
	nodes  int
	during time.Duration
	// leases: the simulator looks for it in clusters with read leases.
	leases bool
	// pkg and test are the test that has to fail instead.
	pkg, test string
	// shards is how many the simulator's clusters begin with; 0 is any number.
	shards int
	// splits: the simulator looks for it while shards are split and merged.
	splits bool
	// backups: the simulator looks for it in clusters that are restored and recovered.
	backups bool
	// audit: the simulator looks for it in clusters that move audit entries to an archive.
	audit bool
	// pauses: the simulator looks for it on virtual machines that are paused.
	pauses bool
	// reverts: the simulator looks for it on machines that are reverted and cloned.
	reverts bool
}

// plants are the bugs.
func plants() []plant {
	return append([]plant{
		{
			name: "a handshake compares no stamps", reverts: true,
			edits: []edit{{"cluster/control/witness.go", "verdict := w.state.Ledger.Compare(server, t.Note)", "verdict := stamps.Agreed"}},
			pkg:   "./cluster", test: "^TestARevertedVoterFormsNoMajority$",
		},
		{
			name:  "the log is not synced",
			edits: []edit{{"storage/store.go", "logSync: pebble.Sync", "logSync: pebble.NoSync"}},
			pkg:   "./cluster", test: "^TestPowerLossLosesNothingAcknowledged$",
		},
		{
			name: "terms and votes are not saved",
			edits: []edit{{
				"consensus/stable_store.go",
				"func (s stableStore) Set(key, value []byte) error {\n",
				"func (s stableStore) Set(key, value []byte) error {\n\tif len(value) >= 0 {\n\t\treturn nil\n\t}\n",
			}, {
				"consensus/stable_store.go",
				"func (s stableStore) setVote(term uint64, candidate []byte) error {\n",
				"func (s stableStore) setVote(term uint64, candidate []byte) error {\n\tif term > 0 {\n\t\treturn nil\n\t}\n",
			}},
			pkg: "./consensus", test: "^TestAVoteOutlivesALossOfPower$",
		},
		{
			name: "the proof takes any term",
			edits: []edit{
				{"consensus/quorum/confirmation.go", "case term > c.report.Term:", "case false:"},
				{"consensus/quorum/confirmation.go", "case term == c.report.Term:", "case term > 0:"},
			},
			pkg: "./consensus", test: "Proof|Simulation",
		},
		{
			name: "reads are not proved",
			edits: []edit{{
				"cluster/shard/read_barrier.go",
				"func (r *Replica) ReadBarrier(ctx context.Context) error {\n",
				"func (r *Replica) ReadBarrier(ctx context.Context) error {\n\tif r.Visible.Load() > 0 {\n\t\treturn nil\n\t}\n",
			}},
			mix: "process", nodes: 3, during: 20 * time.Second,
		},
		{
			name: "a reader joins a round that has been sent",
			edits: []edit{
				{"cluster/shard/rounds.go", "at.next, at.gathering = nil, false", "at.gathering = false"},
				{"cluster/shard/rounds.go", "\t\tat.inFlight--\n", "\t\tat.inFlight--\n\t\tat.next = nil\n"},
				{
					"cluster/shard/rounds.go", "\tjoined := at.next\n",
					"\tjoined := at.next\n\tif at.inFlight > 0 && !at.gathering {\n\t\treturn joined\n\t}\n",
				},
			},
			pkg: "./cluster", test: "^TestLinearizableWithDelayedRounds$",
		},
		{
			name: "a search creates its iterator before it reads the visible index",
			edits: []edit{{
				"cluster/requests/search_views.go", "\tif at, err = s.openEach((*storage.Shard).LazyView);",
				"\tearly, _, err := s.replicas[0].StateView(s.ctx)\n\tif err != nil {\n\t\treturn at, shard.AsNoReplica(err)\n\t}\n" +
					"\tdefer early.Close()\n\tif at, err = s.openEach((*storage.Shard).LazyView);",
			}, {
				"cluster/requests/search_views.go", "storage.GroupViews(s.Views)", "storage.GroupViews(append(s.Views, early))",
			}, {
				"storage/view_group.go", "\tfor _, v := range views {\n",
				"\tearly := views[len(views)-1]\n\tg.iterators, early.own = early.own, g.iterators\n" +
					"\tg.views = views[:len(views)-1]\n\tfor _, v := range g.views {\n",
			}},
			slow: []edit{{
				"cluster/requests/search_views.go", "\ts.Views = make(",
				"\t<-s.replicas[0].Clock.Base.After(shard.RefreshInterval)\n\ts.Views = make(",
			}},
			pkg: "./cluster", test: "^TestLinearizableWithWritesDuringSearches$",
		},
		{
			name: "a record that a hint omits counts as absent", nodes: 5,
			edits: []edit{{"cluster/requests/remote_bundle.go", "slices.Contains(b.hint.Tables, table) && ", ""}},
			pkg:   "./cluster", test: "^TestHintsDoNotChangeReads$",
		},
		{
			name: "a posting is left out of the directory", shards: 4,
			edits: []edit{{"storage/directory.go", "return a.batch.Set(a.key, nil, nil)", "return nil"}},
			pkg:   "./storage", test: "^TestDirectoryMatchesPostings$",
		},
		{
			name: "a follower shows what is applied", leases: true,
			edits: []edit{{"cluster/shard/replica.go", "to = min(to, r.asFollower.announced.Load())", "marker = r.asFollower.announced.Load()"}},
			pkg:   "./cluster", test: "^TestAFollowerShowsNothingBeforeItsLeader$",
		},
		{
			name:  "copies of a restricted person's address leave in answers",
			edits: []edit{{"api/server/edge/redaction.go", "if c.redaction == nil {", "if c != nil {"}},
			pkg:   "./api/e2e", test: "^TestDisclosurePaths$",
		},
		{
			name: "writes wait for no read lease", leases: true,
			edits: []edit{{"cluster/shard/lease_gate.go", "g.ledger.Limit(applied, log, g.match)", "applied"}},
			pkg:   "./cluster", test: "^TestWritesWaitForLeaseExpiry$",
		},
		{
			name: "a new leader ignores the silent node's lease", leases: true,
			edits: []edit{{"cluster/network.go", "c.AppendNote = p.host.AppendHolders", ""}},
			pkg:   "./cluster", test: "^TestSilentHolderServesNoStaleRead$",
		},
		{
			name: "a restarted node forgets its promises", leases: true,
			edits: []edit{{"cluster/shard/open.go", "h.voter.start()", ""}},
			pkg:   "./cluster", test: "^TestACutHolderServesNothingStale$",
		},
		{
			name: "a leased read does not wait for what the log has", leases: true,
			edits: []edit{{"cluster/requests/view_open.go", "return ahead.ForSlot(slot)", "return 0"}},
			pkg:   "./cluster", test: "^TestALeasedReadSeesWhatWasAcknowledged$",
		},
		{
			name: "a leased search does not wait for what the log has", leases: true,
			edits: []edit{{"cluster/requests/search_conflicts.go", "return ahead.ForSearch(matches)", "return 0 * ahead.ForSearch(matches)"}},
			pkg:   "./cluster", test: "^TestLeasedReadsAreCurrentThroughFaults$",
		},
		{
			name: "a leased read ignores a pending write to its subject", leases: true,
			edits: []edit{{"cluster/shard/pending/snapshot.go", "return e.writesSubject(subject, slot) }", "return slot > record.Slots }"}},
			pkg:   "./cluster", test: "^TestLeasedReadsAreCurrentThroughFaults$",
		},
		{
			name: "a leased search ignores pending writes to its hits", leases: true,
			edits: []edit{{"cluster/requests/search.go", "if slices.ContainsFunc(hits, found.skipped.has) {", "if len(hits) < 0 {"}},
			pkg:   "./cluster", test: "^TestLeasedReadsAreCurrentThroughFaults$",
		},
		{
			name: "a leased search ignores pending writes to survivors", leases: true,
			edits: []edit{{"cluster/requests/search.go", "err = found.checkSurvivors()", "_ = found"}},
			pkg:   "./cluster", test: "^TestLeasedReadsAreCurrentThroughFaults$",
		},
		{
			name: "a rejection ignores pending writes to what it has read", leases: true,
			edits: []edit{{"cluster/requests/txn.go", "view.guarded = true", "view.guarded = false"}},
			pkg:   "./cluster", test: "^TestLeasedReadsAreCurrentThroughFaults$",
		},
		{
			name: "a restarted node forgets what its log has", leases: true,
			edits: []edit{{"consensus/group.go", "hook(max(last, g.feed.applied.load()))", "hook(last - last)"}},
			pkg:   "./cluster", test: "^TestARestartedNodeKnowsItsLog$",
		},
		{
			name:  "an entry is applied without its conditions",
			edits: []edit{{"storage/apply.go", "h.touched == a.next.index || h.version != m.Reads[i].Version", "h.touched == a.next.index"}},
			mix:   "none", nodes: 3, during: 10 * time.Second,
		},
		{
			name:  "outcomes of requests are not kept",
			edits: []edit{{"storage/apply.go", "\tif m.Request.IsZero() {\n", "\tif m != nil {\n"}},
			mix:   "none", nodes: 3, during: 10 * time.Second,
		},
		{
			name:  "bleve skips an entry",
			edits: []edit{{"cluster/shard/indexer/indexer.go", "profile == nil || !b.Owns(", "profile == nil || queued.Index%16 == 0 || !b.Owns("}},
			mix:   "none", nodes: 3, during: 10 * time.Second,
		},
		{
			name:  "postings skip an entry",
			edits: []edit{{"storage/apply_write.go", "var cover []byte", "if a.next.index%16 == 0 {\ncontinue\n}\nvar cover []byte"}},
			mix:   "none", nodes: 3, during: 10 * time.Second,
		},
		{
			name:  "a posting goes on covering what was",
			edits: []edit{{"storage/apply_write.go", "if !p.Covers || compared && covers(d.postings, p) {", "if true {"}},
			mix:   "none", nodes: 3, during: 10 * time.Second,
		},
		{
			name:  "a bounded read takes any age",
			edits: []edit{{"cluster/shard/await.go", "if age > f.MaxAge {", "if false {"}},
			mix:   "pause", nodes: 3, during: 30 * time.Second,
		},
		{
			name:  "an empty download leaves its plan open",
			edits: []edit{{"api/services/prescriptions/nominated.go", "return s.savePlan(ctx, c, p.closed(nil))", "return p, NoMore"}},
			pkg:   "./api/services/prescriptions", test: "^TestOverlappingDownloadsAgree$",
		},
		{
			name:  "a partial download ignores its retry",
			edits: []edit{{"api/services/prescriptions/nominated.go", "if p.state != planClosed {", "if p.version == 0 {"}},
			pkg:   "./api/services/prescriptions", test: "^TestOverlappingDownloadsAgree$",
		},
		{
			name:  "a download decides a lost candidate again",
			edits: []edit{{"api/services/prescriptions/nominated.go", `tx.BlindDelete(plans.Key(k.Person, ""))`, ""}},
			pkg:   "./api/services/prescriptions", test: "^TestOverlappingDownloadsAgree$",
		},
		{
			name:  "a cancelled duplicate keeps its view",
			edits: []edit{{"cluster/requests/race.go", "rc.discard(c.result)", ""}},
			pkg:   "./cluster/requests", test: "^TestRaceServesEveryShardOnce$",
		},
		{
			name:  "a nominated release forgets what it was going to give",
			edits: []edit{{"api/services/prescriptions/nominated_plan.go", "p.pharmacy = c.By.Organisation", "p = plan{version: p.version}"}},
			pkg:   "./api/services/prescriptions", test: "^TestNominatedReleaseGivesEachToOne$",
		},
		{
			name: "what is with a dispenser is released once more", leases: true,
			edits: []edit{
				{"api/services/prescriptions/machine.go", "t.from.has(from) && t.to.has(to) {", "(t.from.has(from) || e == EventRelease && from == WithDispenser) && t.to.has(to) {"},
				{"api/services/prescriptions/machine.go", "t.event == e && t.from.has(from) {", "t.event == e && (t.from.has(from) || e == EventRelease && from == WithDispenser) {"},
			},
			pkg: "./api/services/prescriptions", test: "^TestReleaseOfEveryState$",
		},
		{
			name:  "what was to be cancelled is forgotten when it is returned",
			edits: []edit{{"api/services/prescriptions/return.go", "\t\t\t\td.cancelIn(place, k, asked)\n", ""}},
			pkg:   "./api/services/prescriptions", test: "^TestCancelMarkedAndReturned$",
		},
		{
			name:  "a posting written during a split does not reach the new shard",
			edits: []edit{{"storage/split.go", "if err := a.batch.Set(renumbered(key, a.next.PendingChild), value, nil); err != nil {", "if err := error(nil); err != nil {"}},
			pkg:   "./storage", test: "^TestHalvesEqualTheWhole$",
			splits: true,
		},
		{
			name:  "deliveries after a split overtake those that waited before it",
			edits: []edit{{"cluster/jobs/split.go", "if found.Key != TargetKey(home, record.Subject(of.To)) {", "if of.To != \"\" {"}},
			pkg:   "./cluster", test: "^TestSplitKeepsTheOrderOfWaitingDeliveries$",
			splits: true,
		},
		{
			name:  "a new replica of a split shard applies the log from before the split",
			edits: []edit{{"cluster/shard/open.go", "config.InitialState = binary", "_ = binary"}},
			pkg:   "./cluster", test: "^TestSplitOfThreeNodes$",
			splits: true,
		},
		{
			name:  "a shard absorbs another at a lower log index",
			edits: []edit{{"storage/merge.go", " || a.next.index <= c.Merge.Frozen {", " {"}},
			pkg:   "./storage", test: "^TestMergePreconditions$",
			splits: true,
		},
		{
			name:  "a frozen shard collects",
			edits: []edit{{"storage/apply.go", "e.Commands[i].Kind != record.KindMarker {", "e.Commands[i].Kind != record.KindMarker && e.Commands[i].Kind != record.KindCollect {"}},
			pkg:   "./storage", test: "^TestMergePreconditions$",
			splits: true,
		},
		{
			name:  "a posting written during a merge is folded over",
			edits: []edit{{"storage/split.go", "key[0] == spacePosting && a.next.unfolded(subject)", "false"}},
			pkg:   "./storage", test: "^TestMergedShardsEqualTheWhole$",
			splits: true,
		},
		{
			name:  "apply remembers versions from before a split through a merge",
			edits: []edit{{"storage/merge.go", "s.heads.forget()", ""}},
			pkg:   "./storage", test: "^TestAMergeKeepsBothShardsApart$",
			splits: true,
		},
		{
			name:  "a copy leaves the keys of a shard that was absorbed",
			edits: []edit{{"storage/split.go", "for _, s := range b.otherSpans() {", "for _, s := range b.otherSpans()[:0] {"}},
			pkg:   "./storage", test: "^TestCopiesAcrossAMerge$",
			splits: true,
		},
		{
			name: "a frozen shard answers reads",
			edits: []edit{
				{"cluster/shard/await.go", "return b.MergeTarget != 0 || !b.Owns(slot)", "return !b.Owns(slot)"},
				{"cluster/requests/view_open.go", "if r.State.Bounds().MergeTarget != 0 {", "if false {"},
			},
			pkg: "./cluster", test: "^TestMergeOutlivesItsLeader$",
			splits: true,
		},
		{
			name:  "a merge waits for no majority",
			edits: []edit{{"cluster/shard/merge.go", "if 2*votes <= voters {", "if false {"}},
			pkg:   "./cluster", test: "^TestMergeOutlivesItsLeader$",
			splits: true,
		},
		{
			name:  "a shard is erased before its merge is on disk",
			edits: []edit{{"cluster/merges.go", "err := rs.host.Store.Flush(); err", "err := error(nil); err"}},
			pkg:   "./cluster", test: "^TestMergeSurvivesALossOfPower$",
			splits: true,
		},
		{
			name:  "deliveries after a merge overtake those that waited before it",
			edits: []edit{{"cluster/jobs/merge.go", "of.Behind = append(of.Behind, string(", "_ = append(of.Behind, string("}},
			pkg:   "./cluster", test: "^TestMergeKeepsTheOrderOfWaitingDeliveries$",
			splits: true,
		},
		{
			name:  "the number of a merged shard is used again",
			edits: []edit{{"cluster/placement/merge.go", "p.Retired = max(p.Retired, id)", ""}},
			pkg:   "./cluster/placement", test: "^TestTheNumberOfAMergedShardIsNotUsedAgain$",
			splits: true,
		},
		{
			name: "a cut holds no leader", backups: true, shards: 3,
			edits: []edit{{"cluster/shard/lease_gate.go", "g.hold.term == term", "false"}},
			pkg:   "./cluster/backup/e2e", test: "^TestHoldDelaysAcknowledgements$",
		},
		{
			name: "a cut counts without a proof", backups: true, shards: 3,
			edits: []edit{{"cluster/shard/hold.go", "if held == 0 {\n\t\t\treturn base.ErrNotLeader", "if held >= 0 {\n\t\t\treturn nil"}},
			pkg:   "./cluster/backup/e2e", test: "^TestHoldDelaysAcknowledgements$",
		},
		{
			name: "a restore leaves out the last entry", backups: true,
			edits: []edit{{"cluster/backup/archive/chain.go", "apply(entries); err", "apply(entries[:min(uint64(len(entries)), to.Index-at.Index-1)]); err"}},
			pkg:   "./cluster/backup/archive", test: "^TestReplay$",
		},
		{
			name: "uncommitted entries are shipped", backups: true,
			edits: []edit{{"consensus/log_range.go", "!l.ID().Matches(m))", "m != through && !l.ID().Matches(m))"}},
			pkg:   "./consensus", test: "^TestReadRange$",
		},
		{
			name: "the log is not held for the archive", backups: true,
			edits: []edit{{"cluster/shard/hold.go", "return claim.From", "return 0"}},
			pkg:   "./cluster/backup/e2e", test: "^TestScheduledBackups$",
		},
		{
			name: "a restored cluster stays in its era", backups: true,
			edits: []edit{{"consensus/log_range.go", "g.beginAt(first)", "g.beginAt(c.Machine.AppliedIndex() + 1)"}},
		},
		{
			name: "a restore that is under way leaves no note", backups: true,
			edits: []edit{{"cluster/datadir/restore.go", "restoreNote: raw, ", ""}},
			pkg:   "./cluster/backup/e2e", test: "^TestRestoreResumes$",
		},
		{
			name: "a recovered cluster stays in its era", backups: true,
			edits: []edit{{"consensus/force_new_group.go", "return g.beginAt(first)", "return g.beginAt(max(g.logs.last, g.feed.applied.load()) + 1)"}},
		},
		{
			name: "a recovery drops what the log has behind the state", backups: true,
			edits: []edit{{"consensus/force_new_group.go", "index <= g.logs.last; index++", "index <= 0; index++"}},
		},
		{
			name: "a copy counts as complete up to an uncommitted entry", backups: true,
			edits: []edit{{"consensus/force_new_group.go", "index := min(last, committed);", "index := max(last, committed);"}},
			pkg:   "./consensus", test: "^TestInspectReplica$",
		},
		{
			name:  "a vote is not saved while its term is",
			edits: []edit{{"consensus/election_state.go", "return v.setVote(v.voteIn, value)", "return nil"}},
		},
		{
			name:  "a search does not wait for the index to catch up",
			edits: []edit{{"cluster/shard/indexer/indexer.go", "r.followed.Load() < view.At(); portions++", "portions < 0; portions++"}},
		},
		{
			name: "a delivery that its target does not take is dropped", shards: 3,
			edits: []edit{{"cluster/jobs/outbox_run.go", "\tfor len(left) > 0 {\n", "\tfor len(left) > 0 && line.queued {\n"}},
		},
		{
			name: "a delivery overtakes those that wait", shards: 3,
			edits: []edit{{"cluster/jobs/outbox_run.go", "for len(left) > 0 && !line.queued && ", "for len(left) > 0 && "}},
		},
		{
			name: "the outbox's cursor moves before the deliveries", shards: 3,
			edits: []edit{{"cluster/jobs/outbox_run.go", "\tif err := o.deliver(ctx, lines); err != nil {\n\t\treturn false, at, err\n\t}\n\treturn more, at, o.advance(ctx, events[matched-1].EventID, len(lines) > 0)",
				"\tif err := o.advance(ctx, events[matched-1].EventID, len(lines) > 0); err != nil {\n\t\treturn false, at, err\n\t}\n\treturn more, at, o.deliver(ctx, lines)"}},
		},
		{
			name:  "a timer's change is made without a condition",
			edits: []edit{{"cluster/jobs/timer_run.go", "\tfor _, read := range m.Reads {\n", "\tif version > 0 {\n\t\treturn m, nil\n\t}\n\tfor _, read := range m.Reads {\n"}},
		},
		{
			name:  "the scan of timers misses what is due before its place",
			edits: []edit{{"cluster/jobs/timer_run.go", "t.goBackTo(written.low)", "written.backdated = nil"}},
		},
		{
			name:  "a timer that has failed is not tried again",
			edits: []edit{{"cluster/jobs/timer_run.go", "t.parked.park(each.timer, now)", "t.parked.free(each.timer)"}},
		},
		{
			name: "a moved replica does not index its copy", nodes: 4,
			edits: []edit{{"cluster/shard/indexer/rebuild.go", "Append(l.updates, position)", "Append(nil, position)"}},
		},
		{
			name: "a copy of the control group is not read anew", nodes: 4,
			edits: []edit{{"cluster/shard/restore.go", "if r.settings != nil {", "if r.settings != nil && atLeast == 0 {"}},
		},
		{
			name:  "a merge leaves the record that stays unrestricted",
			edits: []edit{{"api/services/demographics/merged.go", "standing.Security.Stricter(s.noted.security), tx.NextVersion", "standing.Security, tx.NextVersion"}},
		},
		{
			name:  "accesses that could not be shipped are given up",
			edits: []edit{{"api/server/audit/archive/ship.go", "failed[i] = failedWrite{b, err}", "failed[i] = failedWrite{b, nil}"}},
		},
		{
			name:  "an audit volume is deleted although its upload failed",
			edits: []edit{{"api/server/audit/archive/move.go", "state.Object, object); err != nil {", "state.Object, object); err != nil && false {"}},
			audit: true,
		},
		{
			name:  "an audit block that is shipped again is stored again",
			edits: []edit{{"api/server/audit/block.go", "if other.Log != b.Log {", "if true {"}},
			audit: true,
		},
		{
			name:  "a prescription's change is dated by a clock that is behind",
			edits: []edit{{"api/services/prescriptions/draft.go", "d.change.At = d.prescription.Changes[last].At", "_ = last"}},
			pkg:   "./api/services/prescriptions", test: "^TestALogIsInOrderWhenClocksDiffer$",
		},
		{
			name:  "overlapping steps of the audit index are not fenced",
			edits: []edit{{"api/server/audit/archive/index.go", ", {Key: fenceKey(s.home), Version: s.fence}}", "}"}},
			pkg:   "./api/e2e", test: "^TestIndexWithOverlappingSteps$",
		},
		{
			name:  "a poll from before a snapshot makes a replica current",
			edits: []edit{{"cluster/shard/read_index.go", "at.index >= r.asFollower.goal.Load()", "true"}},
			pkg:   "./cluster", test: "^TestAnOldPollDoesNotEndACopy$",
		},
		{
			name:  "a replica stays current through a snapshot",
			edits: []edit{{"cluster/shard/restore.go", "r.MarkStale()", "_ = r"}},
			pkg:   "./cluster", test: "^TestASnapshotLeavesAReplicaStale$",
		},
		{
			name: "a voter without its state counts as caught up", splits: true, shards: 2,
			edits: []edit{
				{"cluster/shard/leadership.go", "claim.Behind || ", ""},
				{"cluster/watchdog.go", "cause = health.Copying", "continue"},
			},
			pkg: "./cluster", test: "^TestVoterWithoutStateIsBehind$",
		},
	}, append(leasePlants(), releasePlants()...)...)
}
