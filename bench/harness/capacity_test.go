package harness

import (
	"strings"
	"testing"

	"vertebra/bench/outcome"
)

func TestWriteCapacity(t *testing.T) {
	reads := func(cpu float64) []outcome.Phase {
		return []outcome.Phase{{
			Name: "reads", Seconds: 2, Operations: []outcome.Operation{{Count: 100}},
			Servers: []outcome.Process{{CPU: cpu}, {CPU: cpu}},
		}}
	}
	var got strings.Builder
	err := WriteCapacity(&got, []CapacityResult{
		{3, 12, 0.06, 300 << 20, reads(2000)}, {6, 12, 0.09, 480 << 20, reads(3000)}, {3, 256, 0.6, 600 << 20, nil},
	})
	const want = `| workload | nodes | shards | ops/s | failed | CPU µs/op | relative to 3 nodes |
|---|---|---|---|---|---|---|
| reads | 3 | 12 | 50 | 0 | 40 | 1.00 |
| reads | 6 | 12 | 50 | 0 | 60 | 1.50 |

| shards | nodes | idle cores, all nodes | idle cores per node | resident MiB per node |
|---|---|---|---|---|
| 12 | 3 | 0.060 | 0.020 | 100 |
| 12 | 6 | 0.090 | 0.015 | 80 |
| 256 | 3 | 0.600 | 0.200 | 200 |
`
	if err != nil || got.String() != want {
		t.Errorf("error %v, output:\n%s", err, &got)
	}
}
