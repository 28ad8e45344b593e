package e2e

import (
	"fmt"
	"maps"
	"net/url"
	"path"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/tidwall/gjson"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/reflect/protoregistry"

	"vertebra/api"
	"vertebra/cluster/clustertest"
	"vertebra/lab/testenv"
)

// pagedList is a list that is long enough for several pages.
type pagedList struct {
	// size is the number of items to add before the first page. add adds one, and returns its value at the path items.
	size  int
	add   func(i int) string
	items string
	// get returns a page, starting with the URL first. If set, post returns the first page instead.
	first string
	get   func(url string) string
	post  func() string
	// If set, next returns the URL of the page after the given one, or "". The default follows a Bundle's link.
	next func(page string) string
	// byOffset marks a list that may repeat or skip items if it changes.
	byOffset bool
}

// listOperations returns the operations whose names or parameters are those of a list.
func listOperations() (all []string) {
	listName := regexp.MustCompile(`^(Search|List|Find|Track|Lookup|Sync)|History$`)
	for _, policy := range api.Rules() {
		for _, rule := range policy {
			if listName.MatchString(rule.Operation) {
				all = append(all, rule.Operation)
			}
		}
	}
	protoregistry.GlobalFiles.RangeFilesByPackage("vertebra.v1", func(file protoreflect.FileDescriptor) bool {
		for i := range file.Services().Len() {
			for methods, j := file.Services().Get(i).Methods(), 0; j < methods.Len(); j++ {
				for _, name := range []protoreflect.Name{"count", "limit", "continue_from"} {
					if methods.Get(j).Input().Fields().ByName(name) != nil {
						all = append(all, string(methods.Get(j).Name()))
					}
				}
			}
		}
		return true
	})
	slices.Sort(all)
	return slices.Compact(all)
}

// unpagedLists gives the reason for each operation that TestListsHavePages does not page through.
func unpagedLists() map[string]string {
	const one, national = "it finds at most one", "the national interface bounds it"
	return map[string]string{
		"FindConsent": one, "FindSummary": one, "FindIdentityLink": one, "Track": one, "TrackLocalID": one,
		"SearchPatients": national, "ListOwnPrescriptions": national, "TrackPrescriptions": national,
		"FindPrescriptions":        "it is complete for the period that the client names",
		"ListRoles":                "the roles are fixed, and the response has all",
		"SearchGroups":             "an application has at most 1,000 groups, and the response has all",
		"FindPlans":                "a patient has at most 30 plans, and the response has all",
		"ListEventTypes":           "the event types are fixed, and the response has all",
		"SearchMessageDefinitions": "the definitions are fixed, and the response has all",
		"SearchEncounters":         "a patient has at most 100 recent encounters, and the response has all",
		"SearchHealthcareServices": "an organisation has at most 2,000 services, and the response has all",
		"SearchImplants":           "a patient has at most 500 implants, and the response has all",
		"SearchEndpoints":          "the response has all matches",
		"SearchServicesForPatient": "it lists the nearest 100 services, and notes if there are more",
		"SearchDevices":            "the response has all matches",
		"Lookup":                   "the response has all of the organisation's mailboxes",
		"SyncOrganisations":        "the response streams all matches",
		"ListReviewItems":          "only an identity operation writes its items, and its cursor travels in request bodies",
	}
}

// A new list fails this test until it has a fixture in pagedLists, or a reason in unpagedLists.
func TestListsHavePages(t *testing.T) {
	t.Parallel()
	paged, unpaged, operations := pagedLists(), unpagedLists(), listOperations()
	for _, name := range operations {
		if (paged[name] == nil) == (unpaged[name] == "") {
			t.Errorf("%s must be in either pagedLists or unpagedLists", name)
		}
	}
	for name := range maps.Keys(unpaged) {
		if !slices.Contains(operations, name) {
			t.Errorf("%s is not a list operation", name)
		}
	}
	for i, name := range slices.Sorted(maps.Keys(paged)) {
		t.Run(name, func(t *testing.T) {
			if i%5 != 0 { // all lists share one pager, so the default run takes a sample
				testenv.RequireLong(t)
			}
			clustertest.Simulate(t, func(t *testing.T) { paged[name](t).check(t) })
		})
	}
}

func nextLink(page string) string { return gjson.Get(page, `link.#(relation=="next").url`).Str }

// check pages through the list, and adds an item after each page.
func (l pagedList) check(t *testing.T) {
	var throughout []string
	for i := range l.size {
		throughout = append(throughout, l.add(i))
	}
	if l.next == nil {
		l.next = nextLink
	}
	seen, pages := map[string]bool{}, 0
	for at := l.first; at != ""; pages++ {
		var page string
		if pages == 0 && l.post != nil {
			page = l.post()
		} else {
			page = l.get(at)
		}
		for _, item := range gjson.Get(page, l.items).Array() {
			if seen[item.String()] {
				t.Fatalf("page %d repeats %s", pages, item)
			}
			seen[item.String()] = true
		}
		at = l.next(page)
		if pages > l.size {
			t.Fatal("the list does not end")
		}
		if link, err := url.Parse(at); err == nil {
			for _, name := range []string{"after", "_after", "next-page-token"} {
				if cursor := link.Query().Get(name); cursor != "" && cursor[0] != 's' && !strings.Contains(at, "/Slot?") {
					t.Errorf("the cursor %s is not sealed", cursor)
				}
			}
		}
		if !l.byOffset {
			l.add(l.size + pages)
		}
	}
	if missed := slices.DeleteFunc(throughout, func(item string) bool { return seen[item] }); len(missed) > 0 || pages < 2 {
		t.Errorf("%d pages miss %d items: %.200s", pages, len(missed), fmt.Sprint(missed))
	}
}

// Pages of one resource cross every boundary between parts and between a patient's numbers.
func TestWholeRecordPagesFollowMerges(t *testing.T) {
	r := newWholeRecordRig(t)
	r.store(someone, "U", "LS1 6AE")
	want := []string{self}
	for _, number := range []string{self, someone, self, someone} {
		want = append(want, path.Base(r.vaccinate(number)))
	}
	r.loadPerson(mergedInto(details{someone, "Quincey", "Ann", "female", "1984-03-02", "LS1 6AE"}, self))
	for i := range 10_000 {
		r.storeCondition(i)
	}
	var got []string
	at := recordPath + self + "/$everything?_count=1"
	for range want {
		page := r.call(recordOwner, "GET", at, "").is(200, "total", "")
		got, at = append(got, page.get("entry.0.resource.id")), nextLink(page.Body.String())
	}
	slices.Sort(got)
	if !slices.Equal(got, slices.Sorted(slices.Values(want))) {
		t.Errorf("got %v, want %v", got, want)
	}
	r.call(recordOwner, "GET", at, "").is(200, "entry.0.resource.resourceType", "Condition")
	r.call(recordOwner, "GET", at+"&_type=Condition", "").is(400)
	r.call("user:clinician", "GET", strings.Replace(at, self, someone, 1), "").is(400)
}
