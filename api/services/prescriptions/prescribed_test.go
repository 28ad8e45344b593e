package prescriptions

import (
	"bytes"
	"testing"
)

// Another node rebuilds the same query from its arguments, and no arguments make it panic.
func FuzzMakePrescribed(f *testing.F) {
	for _, after := range []string{"", "20260302100000" + "24F5DAA830087EFE6Z"} {
		f.Add(makePrescribed("A83008", after, lastPosition, MaxExamined).Args)
	}
	f.Fuzz(func(t *testing.T, args []byte) {
		q, err := MakePrescribed(args)
		if err != nil {
			return
		}
		again, err := MakePrescribed(q.Args)
		if err != nil || !bytes.Equal(again.Args, q.Args) || q.Limit < 1 || q.Limit > 3*MaxExamined {
			t.Errorf("%q gives %q with the limit %d: %v", args, q.Args, q.Limit, err)
		}
	})
}

func TestPrescribedQueryIsRebuilt(t *testing.T) {
	sent := makePrescribed("A83008", "", lastPosition, 7)
	rebuilt, err := MakePrescribed(sent.Args)
	if err != nil || !bytes.Equal(rebuilt.Args, sent.Args) || rebuilt.Limit != sent.Limit {
		t.Errorf("got %+v, %v", rebuilt, err)
	}
}
