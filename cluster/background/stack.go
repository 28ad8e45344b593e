package background

// GrowStack gives a new goroutine the stack that a request needs, while there is hardly anything to move. Growing it deep in
// the work takes several steps, each of which copies and adjusts every frame.
func GrowStack() { useFrame(0) }

// useFrame has a large frame, which it touches only if at is not 0. The argument keeps the compiler from removing that.
//
//go:noinline
func useFrame(at int) byte {
	if at == 0 {
		return 0
	}
	var room [24 << 10]byte
	return room[at]
}
