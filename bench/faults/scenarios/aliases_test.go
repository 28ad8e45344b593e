package scenarios

import (
	"fmt"
	"strings"
	"testing"
)

func TestAliasChecks(t *testing.T) {
	const ann, bob = "9990000018", "9990000026"
	body := pointerBody
	for _, c := range []struct {
		told  [2]int
		reads [][]byte
		want  string
	}{
		{[2]int{201, 409}, [][]byte{body("F-1", ann), body("F-1", ann)}, ""},
		{[2]int{409, 201}, [][]byte{body("F-1", bob)}, ""},
		{[2]int{201, 201}, nil, "2 clients each created it"},
		{[2]int{409, 409}, nil, "0 clients each created it"},
		{[2]int{201, 0}, nil, "a client got no response"},
		{[2]int{409, 201}, [][]byte{body("F-1", ann)}, "not the one whose pointer was read"},
		{[2]int{201, 409}, [][]byte{body("F-1", ann), body("F-1", bob)}, "pointers about both people"},
		{[2]int{201, 409}, [][]byte{body("F-2", ann)}, "another pointer"},
		{[2]int{201, 409}, [][]byte{[]byte(`{"id":"F-1"}`)}, "another pointer"},
	} {
		r, p := &aliasRun{}, &pair{id: "F-1", people: [2]string{ann, bob}, statuses: c.told}
		for _, a := range c.reads {
			r.checkRead(p, a)
		}
		r.check(p)
		found := strings.Join(r.list(), "; ")
		if (c.want == "") != (found == "") || !strings.Contains(found, c.want) {
			t.Errorf("told %v, %d reads: found %q, want %q", c.told, len(c.reads), found, c.want)
		}
		if strings.Contains(found, ann) || strings.Contains(found, bob) {
			t.Error("a finding names somebody")
		}
	}
}

func TestPointersIn(t *testing.T) {
	ids := pointersIn(fmt.Appendf(nil, `{"entry":[{"resource":%s},{"resource":%s}]}`, pointerBody("F-1", "9990000018"), pointerBody("F-2", "9990000018")))
	if len(ids) != 2 || !ids["F-1"] || !ids["F-2"] {
		t.Error(ids)
	}
}
