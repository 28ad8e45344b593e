package shard

import "testing"

func TestWhatAMemberNeeds(t *testing.T) {
	kept := logFacts{visible: 1000, first: 100, floor: 100}
	trimmed := logFacts{visible: 1000, first: 900, floor: 100} // as after any compaction while all members were present
	givenUp := logFacts{visible: 1000, first: 500, floor: 100, givenUp: true}
	collected := logFacts{visible: 1000, first: 800, floor: 800}
	responds := func(claim CopyClaim) memberFacts {
		return memberFacts{mayReturn: true, claim: &claim, position: claim.Stored, copying: claim.Copying}
	}
	passed := func(m memberFacts) memberFacts {
		m.passed = true
		return m
	}
	silent := memberFacts{mayReturn: true}
	for name, test := range map[string]struct {
		member memberFacts
		log    logFacts
		want   need
	}{
		"present":                       {responds(CopyClaim{Stored: 1000}), kept, needsNothing},
		"unaware that its log is empty": {responds(CopyClaim{}), kept, needsLog},
		"silent":                        {silent, kept, needsLog},
		"removed":                       {memberFacts{}, kept, isGone},
		"unknown here, but responding":  {memberFacts{claim: &CopyClaim{Behind: true}}, kept, needsLog},
		"before a split":                {responds(CopyClaim{Behind: true}), kept, needsLog},
		"unaware that it lacks entries": {responds(CopyClaim{Stored: 990}), kept, needsLog},
		"stalled":                       {responds(CopyClaim{Behind: true, Stored: 200}), kept, needsLog},
		"copying":                       {passed(responds(CopyClaim{Behind: true, Copying: true})), givenUp, needsSnapshotLog},
		"silent to a new leader":        {silent, trimmed, needsLog},
		"beyond the log":                {silent, givenUp, needsCopy},
		"beyond it with a full disk":    {responds(CopyClaim{Stored: 200}), givenUp, needsCopy},
		"within the shortened log":      {memberFacts{mayReturn: true, position: 499}, givenUp, needsLog},
		"passed by an earlier leader":   {passed(silent), collected, needsCopy},
		"passed, and still behind":      {passed(responds(CopyClaim{Behind: true, Stored: 200})), collected, needsCopy},
		"passed, and catching up":       {passed(responds(CopyClaim{Behind: true, Stored: 900})), collected, needsLog},
	} {
		if got := needOf(test.member, test.log); got != test.want {
			t.Errorf("%s: got %d, want %d", name, got, test.want)
		}
	}
}
