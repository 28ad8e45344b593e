package release

import (
	"slices"

	"golang.org/x/sys/unix"
)

// atBase is the entry of the auxiliary vector that holds the address of the dynamic loader.
const atBase = 7

// linkedStatically reports whether the kernel started this process without a dynamic loader. The build information
// cannot tell, because -trimpath removes the linker's flags from it.
func linkedStatically() bool {
	vector, err := unix.Auxv()
	return err == nil && slices.Contains(vector, [2]uintptr{atBase, 0})
}
