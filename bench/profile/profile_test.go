package profile

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
)

func FuzzParse(f *testing.F) {
	p, err := New()
	if err != nil {
		f.Fatal(err)
	}
	p.People, p.Loaded, p.Skipped = 100, 50, []int{3, 7}
	path := filepath.Join(f.TempDir(), "profile.json")
	if err := p.Save(path); err != nil {
		f.Fatal(err)
	}
	saved, _ := os.ReadFile(path)
	if back, err := Parse(saved); err != nil || !back.key.Equal(p.key) || back.Mailbox() != p.Mailbox() {
		f.Fatalf("the saved profile differs: %v", err)
	}
	f.Add(saved)
	for _, test := range []struct{ old, new, want string }{
		{`}`, ``, "cut off"},
		{`"bench_profile"`, `"format"`, "not a profile"},
		{`"bench_profile":1`, `"bench_profile":2`, "format 2"},
		{`"loaded":50`, `"loaded":101`, "population"},
		{`[3,7]`, `[7,3]`, "population"},
		{`"id":"`, `"id":"&`, "credentials"},
		{`"key":"`, `"key":"AAAA`, "credentials"},
	} {
		changed := []byte(strings.Replace(string(saved), test.old, test.new, 1))
		if _, err := Parse(changed); err == nil || !strings.Contains(err.Error(), test.want) {
			f.Errorf("with %s: got %v, want %q", test.new, err, test.want)
		}
		f.Add(changed)
	}
	f.Fuzz(func(t *testing.T, data []byte) {
		if parsed, err := Parse(data); err == nil && parsed.Generator().Person(parsed.People-1).Number == "" {
			t.Error("the last patient has no NHS number")
		}
	})
}
