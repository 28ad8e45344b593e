package main

import (
	"context"
	"fmt"
	"math/rand/v2"
	"net/http"
	"slices"
	"strconv"
	"time"

	"vertebra/bench/call"
)

// recordVersions holds the version of each of a system's records after its last PATCH.
type recordVersions struct{ versions []uint64 }

// patchers returns n clients that change patients as applications do: over HTTP through any of the addresses, with a
// request id and If-Match. Each client has patients of its own, so no PATCH conflicts.
func (v *recordVersions) patchers(addresses, keys []string, n int) (askers []asker, closeAll func(), _ error) {
	if v.versions == nil {
		v.versions = slices.Repeat([]uint64{1}, len(keys))
	}
	var clients []*call.Client
	for k := range n {
		client := call.NewClient(http.Header{"Nhsd-Access-Mode": {"user-restricted"}, "Nhsd-Application-Id": {"peers"}}, time.Minute)
		client.Reuse = true
		clients = append(clients, client)
		askers = append(askers, func(ctx context.Context, r *rand.Rand) error {
			i := k + n*r.IntN(len(keys)/n)
			version := v.versions[i]
			body := birthPlacePatch(version)
			a, err := client.Send(ctx, addresses[k%len(addresses)], call.Patch(keys[i], strconv.FormatUint(version, 10), body))
			if err != nil {
				return err
			}
			if a.Status != http.StatusOK || a.Version() != version+1 {
				return fmt.Errorf("a PATCH of version %d returned status %d %s, version %d", version, a.Status, a.Code(), a.Version())
			}
			v.versions[i]++
			return nil
		})
	}
	return askers, func() {
		for _, client := range clients {
			client.Close()
		}
	}, nil
}

// birthPlacePatch returns a patch for a version of a record. No search or duplicate check uses the place of birth.
func birthPlacePatch(version uint64) []byte {
	op, index := "replace", "0"
	if version == 1 {
		op, index = "add", "-"
	}
	return fmt.Appendf(nil, `{"patches":[{"op":%q,"path":"/extension/%s","value":{`+
		`"url":"http://hl7.org/fhir/StructureDefinition/patient-birthPlace","valueAddress":{"city":%q}}}]}`,
		op, index, []string{"Leeds", "Derby"}[version%2])
}
