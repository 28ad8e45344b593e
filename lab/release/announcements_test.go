package release

import "testing"

func TestOnlyUnreleasedSectionsAnnounce(t *testing.T) {
	const changelog = "# Changelog\n## Compatibility\n`api/client`\n" +
		"## 0.10\n- `vertebra bench\n  wipe`, `--read-leases=auto`, `GET /a/b`, `reads_total` and plain.\n" +
		"## 0.9\n- `--old`\n## 0.1\n"
	announced, err := ParseAnnouncements(changelog, "0.9")
	check(t, err)
	for name, want := range map[string]bool{
		"bench wipe": true, "--read-leases": true, "/a/b": true, "reads_total": true,
		"--read": false, "/a": false, "reads": false, "total": false, "plain": false, "--old": false, "api/client": false,
	} {
		if got := announced.Names(name); got != want {
			t.Errorf("Names(%q) = %v", name, got)
		}
	}
	if announced, err := ParseAnnouncements(changelog, "0.10"); err != nil || len(announced) > 0 {
		t.Errorf("after the release: %q, %v", announced, err)
	}
	if _, err := ParseAnnouncements(changelog, "0.11"); err == nil {
		t.Error("a release without a section is accepted")
	}
}
