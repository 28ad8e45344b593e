package scenarios

import (
	"context"
	"fmt"
	"io"
	"math/rand/v2"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/google/uuid"
	"github.com/tidwall/gjson"

	"vertebra/bench/call"
	"vertebra/bench/faults"
	"vertebra/bench/outcome"
	"vertebra/bench/people"
)

// The paths of the pointer services.
const (
	producerPath = "/record-locator/producer/FHIR/R4/DocumentReference"
	consumerPath = "/record-locator/consumer/FHIR/R4/DocumentReference"
)

const pointerOrganisation = "FAULTS"

// newPointerClient returns a producer and consumer of one organisation that may see every type.
func newPointerClient() faults.Client {
	return faults.Client{Client: call.NewClient(http.Header{
		"Content-Type": {"application/fhir+json"}, "Nhsd-Correlation-Id": {uuid.NewString()}, "X-Sync-Wait": {"2"},
		"Nhsd-Connection-Metadata": {`{"nrl.ods-code":"` + pointerOrganisation + `","nrl.app-id":"faults","nrl.permissions":["allow-all-pointer-types"]}`},
		"Nhsd-Client-Rp-Details":   {`{"developer.app.name":"faults","developer.app.id":"faults"}`},
	}, faults.RequestTimeout)}
}

// pointerRequest returns a request that stores a pointer to a patient's crisis plan under the given ID.
func pointerRequest(method, id, number string) call.Request {
	r := call.New(method, producerPath)
	r.Body = pointerBody(id, number)
	return r
}

func pointerBody(id, number string) []byte {
	return fmt.Appendf(nil, `{"resourceType":"DocumentReference","id":%q,"status":"current",`+
		`"type":{"coding":[{"system":"http://snomed.info/sct","code":"736253002"}]},`+
		`"category":[{"coding":[{"system":"http://snomed.info/sct","code":"734163000","display":"Care plan"}]}],`+
		`"subject":{"identifier":{"system":"https://fhir.nhs.uk/Id/nhs-number","value":%q}},`+
		`"author":[{"identifier":{"system":"https://fhir.nhs.uk/Id/ods-organization-code","value":"HAR1"}}],`+
		`"custodian":{"identifier":{"system":"https://fhir.nhs.uk/Id/ods-organization-code","value":%q}},`+
		`"content":[{"attachment":{"contentType":"application/pdf","url":"https://example.org/my-doc.pdf"}}]}`, id, number, pointerOrganisation)
}

// consumerSearch returns a search for all pointers of a patient.
func consumerSearch(number string) call.Request {
	return call.New(http.MethodGet, consumerPath+"?"+url.Values{"subject:identifier": {"https://fhir.nhs.uk/Id/nhs-number|" + number}}.Encode())
}

// pointersIn returns the ids that a searchset holds.
func pointersIn(body []byte) map[string]bool {
	ids := map[string]bool{}
	for _, id := range gjson.GetBytes(body, "entry.#.resource.id").Array() {
		ids[id.Str] = true
	}
	return ids
}

// FreshResult is the result of [FreshPointers].
type FreshResult struct {
	Nodes, Voters int
	// Missed counts the searches that lacked the new pointer, and Failed those that returned an error.
	Creates, Searches, Missed, Failed int
	// Create and Search are how long each took, sorted.
	Create, Search []time.Duration
}

// FreshPointers creates pointers through each node in rotation, and checks that a search through every node finds each
// one as soon as it is acknowledged.
func FreshPointers(ctx context.Context, c faults.Config, creates int) (r FreshResult, err error) {
	err = faults.WithLab(ctx, c, "pointers", func(l *faults.Lab) error {
		r.Nodes, r.Voters = c.Nodes, c.Replicas
		clients := make([]faults.Client, len(l.Nodes))
		for i := range clients {
			clients[i] = newPointerClient()
			defer clients[i].Close()
		}
		dice, generator := rand.New(rand.NewPCG(c.Seed, 5)), people.New(c.Seed)
		for k := range creates {
			number := string(generator.Number(dice.IntN(max(creates/3, 1)))) // three pointers per patient
			if err := r.once(ctx, l, clients, k%len(clients), number); err != nil {
				return err
			}
		}
		slices.Sort(r.Create)
		slices.Sort(r.Search)
		return nil
	})
	return r, err
}

// once creates one pointer through a node and searches through all.
func (r *FreshResult) once(ctx context.Context, l *faults.Lab, clients []faults.Client, at int, number string) error {
	began := time.Now()
	a, err := clients[at].SendTo(ctx, l.Nodes[at], pointerRequest(http.MethodPost, pointerOrganisation+"-x", number))
	if err != nil || a.Status != http.StatusCreated {
		return fmt.Errorf("faults: a create got status %d %s: %w", a.Status, a.Code(), err)
	}
	r.Creates++
	r.Create = append(r.Create, time.Since(began))
	location := a.Header.Get("Location")
	id := location[strings.LastIndexByte(location, '/')+1:]
	var mu sync.Mutex
	var all sync.WaitGroup
	for i, c := range clients {
		all.Go(func() {
			began := time.Now()
			a, _ := c.SendTo(ctx, l.Nodes[i], consumerSearch(number))
			took := time.Since(began)
			mu.Lock()
			defer mu.Unlock()
			r.Searches++
			switch {
			case a.Status != http.StatusOK:
				r.Failed++
			case !pointersIn(a.Body)[id]:
				r.Missed++
			default:
				r.Search = append(r.Search, took)
			}
		})
	}
	all.Wait()
	return ctx.Err()
}

// Wrong implements [faults.Report].
func (r FreshResult) Wrong() string {
	if r.Missed+r.Failed == 0 {
		return ""
	}
	return "not everything was found at once"
}

// WriteText implements [faults.Report].
func (r FreshResult) WriteText(w io.Writer) error {
	creates, searches := outcome.HistogramOf(r.Create), outcome.HistogramOf(r.Search)
	_, err := fmt.Fprintf(w, "%d nodes, %d voters: %d creates (p50 %v, p99 %v), %d searches at once (p50 %v, p99 %v): %d missed, %d without a response\n",
		r.Nodes, r.Voters, r.Creates, creates.Describe(50), creates.Describe(99),
		r.Searches, searches.Describe(50), searches.Describe(99), r.Missed, r.Failed)
	return err
}
