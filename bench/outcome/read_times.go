package outcome

// ReadTimes says where the time of a server's reads and searches went. Its key is the shortest duration of a band of
// them, in milliseconds.
type ReadTimes map[int]*ReadBand

// ReadBand describes the reads and searches of similar duration.
type ReadBand struct {
	Reads int64 `json:"reads"`
	// Seconds divides their total duration by cause.
	Seconds map[string]float64 `json:"seconds"`
}

// Band returns a band, which it adds if necessary.
func (t *ReadTimes) Band(from int) *ReadBand {
	if *t == nil {
		*t = ReadTimes{}
	}
	if (*t)[from] == nil {
		(*t)[from] = &ReadBand{Seconds: map[string]float64{}}
	}
	return (*t)[from]
}

// Since returns the increase since an earlier reading.
func (t ReadTimes) Since(before ReadTimes) (increase ReadTimes) {
	for from, band := range t {
		var earlier ReadBand
		if before[from] != nil {
			earlier = *before[from]
		}
		if band.Reads <= earlier.Reads {
			continue
		}
		into := increase.Band(from)
		into.Reads = band.Reads - earlier.Reads
		for cause, seconds := range band.Seconds {
			if seconds > earlier.Seconds[cause] {
				into.Seconds[cause] = seconds - earlier.Seconds[cause]
			}
		}
	}
	return increase
}

// ReadTimes returns the sum over all phases and servers.
func (r Run) ReadTimes() (total ReadTimes) {
	for _, p := range r.Phases {
		for _, s := range p.Servers {
			total.add(s.ReadTimes)
		}
	}
	return total
}

func (t *ReadTimes) add(other ReadTimes) {
	for from, band := range other {
		if band == nil { // a file may say null
			continue
		}
		into := t.Band(from)
		into.Reads += band.Reads
		for cause, seconds := range band.Seconds {
			into.Seconds[cause] += seconds
		}
	}
}
