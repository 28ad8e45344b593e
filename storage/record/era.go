package record

// An era is one history of a shard. A restore or a recovery starts a new one, whose log indexes are above all earlier
// ones.
const (
	// EraBits separates the histories: the log indexes of era n start at n << EraBits. No log grows that long.
	EraBits = 40
	// FirstEraAfterLoss is the lowest era that follows a history whose end may have been lost. The eras below it belong
	// to new and imported clusters, and to the restores of releases before 0.10.
	FirstEraAfterLoss = 100
)

// EraReader is a Reader that knows the era of its shard.
type EraReader interface {
	Reader
	Era() uint64
}

// EraOf returns the era of a reader's shard, or 0 if the reader does not know it.
func EraOf(r Reader) uint64 {
	if known, ok := r.(EraReader); ok {
		return known.Era()
	}
	return 0
}
