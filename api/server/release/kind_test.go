package release

import (
	"debug/elf"
	"os"
	"runtime"
	"runtime/debug"
	"testing"
)

func TestKindOfBuild(t *testing.T) {
	cgo := func(value string) *debug.BuildInfo {
		return &debug.BuildInfo{Settings: []debug.BuildSetting{{Key: "CGO_ENABLED", Value: value}}}
	}
	for _, test := range []struct {
		info   *debug.BuildInfo
		static bool
		want   string
	}{
		{nil, true, "unknown"},
		{cgo("0"), true, "no cgo"},
		{cgo("1"), true, "cgo, static"},
		{cgo("1"), false, "cgo, dynamic"},
	} {
		if got := kindOf(test.info, test.static); got != test.want {
			t.Errorf("kindOf(%v, %v) = %q, want %q", test.info, test.static, got, test.want)
		}
	}
}

func TestLinkingAgreesWithTheExecutable(t *testing.T) {
	if runtime.GOOS != "linux" {
		t.Skip("only Linux has a static build")
	}
	file, err := elf.Open(os.Args[0])
	if err != nil {
		t.Fatal(err)
	}
	defer file.Close()
	if want := file.Section(".interp") == nil; linkedStatically() != want {
		t.Errorf("linkedStatically() = %v, want %v", !want, want)
	}
}
