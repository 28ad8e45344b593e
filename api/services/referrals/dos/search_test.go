package dos

import (
	"cmp"
	"fmt"
	"math"
	"math/rand/v2"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"vertebra/api/framework/directory"
	"vertebra/api/framework/mirror"
	"vertebra/api/framework/rest"
	"vertebra/api/framework/service"
	"vertebra/storage/record"
)

// testNow is midnight in both Britain and UTC.
var testNow = time.Date(2027, 1, 15, 0, 0, 0, 0, time.UTC)

// world is a control group with its mirrors.
type world struct {
	service.Empty
	bodies  map[record.Key][]byte
	mirrors mirror.Set
}

func newWorld() world {
	w := world{bodies: map[record.Key][]byte{}, mirrors: mirror.Set{}}
	for table, newMirror := range newMirrors() {
		w.mirrors[table] = newMirror()
	}
	return w
}

func (w world) Get(key record.Key) (record.Record, bool, error) {
	return record.Record{Body: w.bodies[key]}, w.bodies[key] != nil, nil
}

func (w world) put(key record.Key, body []byte) {
	w.bodies[key] = body
	w.mirrors[key.Table].Put(key, body)
}

func (w world) search(t *testing.T, q Query) Result {
	t.Helper()
	result, err := newSearch(q, w.mirrors, testNow).run(w)
	if err != nil {
		t.Fatal(err)
	}
	return result
}

// model is a service in a form that can be searched without any code of the package.
type model struct {
	number                       int
	provider                     string
	types, specialties           AnyOf
	inactive, eReferral, red     bool
	at                           *directory.Position
	minAge, maxAge, opens, hours int
}

func (m model) json() []byte {
	concepts := func(codes AnyOf) string {
		var list []string
		for _, c := range codes {
			list = append(list, fmt.Sprintf(`{"coding":[{"system":%q,"code":%q}]}`, c.System, c.Code))
		}
		return strings.Join(list, ",")
	}
	position, method := `"latitude":"north"`, "phone"
	if m.at != nil {
		position = fmt.Sprintf(`"latitude":%v,"longitude":%v`, m.at.Latitude, m.at.Longitude)
	}
	if m.eReferral {
		method = "e-referral"
	}
	return fmt.Appendf(nil, `{"identifier":[{"system":%q,"value":"%d"}],"active":%t,"type":[%s],"specialty":[%s],
		"providedBy":{"identifier":{"system":%q,"value":%q}},"referralMethod":[%s],
		"contained":[{"resourceType":"Organization"},{"resourceType":"Location","position":{%s}}],
		"extension":[{"url":%q,"valueRange":{"low":{"value":%d,"code":"mo"},"high":{"value":%d}}}],
		"availableTime":[{"availableStartTime":"%02d:00:00","availableEndTime":"%02d:00:00"}]}`,
		numberSystem, m.number, !m.inactive, concepts(m.types), concepts(m.specialties), rest.OrganisationSystem,
		m.provider, concepts(AnyOf{{methodSystem, method}}), position, ageExtension, 12*m.minAge, m.maxAge,
		m.opens, (m.opens+m.hours)%24)
}

// km uses the haversine formula.
func (m model) km(from *directory.Position) float64 {
	if from == nil || m.at == nil {
		return math.Inf(1)
	}
	cos := func(degrees float64) float64 { return math.Cos(degrees * math.Pi / 180) }
	hav := func(degrees float64) float64 { return math.Pow(math.Sin(degrees*math.Pi/360), 2) }
	return 2 * 6371 * math.Asin(math.Sqrt(hav(m.at.Latitude-from.Latitude)+
		cos(m.at.Latitude)*cos(from.Latitude)*hav(m.at.Longitude-from.Longitude)))
}

func (m model) matches(q Query) bool {
	lacks := func(codes AnyOf) func(AnyOf) bool {
		return func(wanted AnyOf) bool {
			return !slices.ContainsFunc(codes, func(c Code) bool {
				return slices.Contains(wanted, c) || slices.Contains(wanted, Code{Code: c.Code})
			})
		}
	}
	return !m.inactive && m.provider != "shut" && (q.Provider == "" || q.Provider == m.provider) &&
		!slices.ContainsFunc(q.Types, lacks(m.types)) && !slices.ContainsFunc(q.Specialties, lacks(m.specialties)) &&
		(m.eReferral || !q.EReferral) && (q.Capacities == nil || !m.red) &&
		(q.From == nil || q.WithinKM == 0 || m.km(q.From) <= q.WithinKM) &&
		(q.Age == nil || m.minAge <= *q.Age && *q.Age <= m.maxAge) &&
		(q.OpenAt == nil || (q.OpenAt.Hour()-m.opens+24)%24 < m.hours)
}

// generator draws services and queries at a limited number of places, so that distances tie.
type generator struct {
	*rand.Rand
	places []*directory.Position
}

func oneOf[T any](g generator, values ...T) T { return values[g.IntN(len(values))] }

func (g generator) codes(least int, systems ...string) (codes AnyOf) {
	for range least + g.IntN(3) {
		codes = append(codes, Code{oneOf(g, systems...), oneOf(g, "a", "b", "c")})
	}
	return codes
}

func (g generator) service() model {
	return model{
		number: g.IntN(150), provider: oneOf(g, "X26", "X26", "X27", "X27", "shut"), at: oneOf(g, g.places...),
		types: g.codes(1, "urn:x", "urn:y"), specialties: g.codes(0, "urn:x", "urn:y"),
		inactive: g.IntN(9) == 0, eReferral: g.IntN(3) > 0, red: g.IntN(3) == 0,
		minAge: g.IntN(3), maxAge: 2 + g.IntN(3), opens: g.IntN(24), hours: 1 + g.IntN(24),
	}
}

func (g generator) query() Query {
	q := Query{
		Provider: oneOf(g, "", "", "", "X26"), EReferral: g.IntN(4) == 0, Age: oneOf(g, nil, nil, new(g.IntN(5))),
		From: oneOf(g, g.places...), WithinKM: g.Float64() * oneOf(g, 0., 30, 30, 160, 30_000),
		OpenAt:     oneOf(g, nil, nil, new(testNow.Add(time.Duration(g.IntN(24))*time.Hour))),
		Capacities: oneOf(g, nil, nil, []string{green, "amber"}), Count: 1 + g.IntN(20),
	}
	for range 1 + g.IntN(2) {
		field := oneOf(g, &q.Types, &q.Specialties)
		*field = append(*field, g.codes(1, "", "", "urn:x"))
	}
	return q
}

func TestSearchEqualsBruteForce(t *testing.T) {
	for seed, centre := range [][2]float64{{53.7, -1.8}, {51.5, 0}, {0, 180}, {89.5, 0}, {-70, -180}} {
		g := generator{rand.New(rand.NewPCG(uint64(seed), 1)), make([]*directory.Position, 8)}
		for range 60 {
			g.places = append(g.places, &directory.Position{Latitude: centre[0] + g.Float64() - 0.5,
				Longitude: math.Remainder(centre[1]+(g.Float64()-0.5)/math.Cos(centre[0]*math.Pi/180), 360)})
		}
		w, models, found := newWorld(), map[int]model{}, 0
		w.put(directory.OrganisationKey("SHUT"), []byte(`{"closed":"2027-01-14"}`))
		w.put(directory.OrganisationKey("X27"), []byte(`{"closed":"2027-01-15"}`))
		for range 300 {
			m, until := g.service(), "2027-01-15T00:00:00Z"
			if m.red {
				until = "2027-01-15T00:00:01Z"
			}
			id := strconv.Itoa(999 - m.number)
			w.put(serviceKey(id), m.json())
			w.put(capacityTable.Key(RegisterSubject, id), []byte(`{"status":"red","until":"`+until+`"}`))
			models[m.number] = m
			if g.IntN(8) == 0 {
				w.put(serviceKey(id), nil)
				delete(models, m.number)
			}
			found += w.compare(t, g.query(), models)
		}
		if found < 1000 {
			t.Errorf("seed %d: the queries found only %d services", seed, found)
		}
		for key := range w.bodies {
			w.put(key, nil)
		}
		if r := w.mirrors[record.HealthcareServices].(*register); len(r.byID)+len(r.byType)+len(r.bySpecialty) > 0 {
			t.Errorf("seed %d: the index keeps deleted services", seed)
		}
	}
}

// compare checks all pages of a query against the models, and returns the number of matches.
func (w world) compare(t *testing.T, q Query, models map[int]model) int {
	var want []model
	for _, m := range models {
		if m.matches(q) {
			want = append(want, m)
		}
	}
	slices.SortFunc(want, func(a, b model) int {
		return cmp.Or(cmp.Compare(a.km(q.From), b.km(q.From)), a.number-b.number)
	})
	same := func(got Match, m model) bool {
		km := m.km(q.From)
		return got.Number == strconv.Itoa(m.number) && (got.Capacity == "red") == m.red &&
			got.HasDistance != math.IsInf(km, 1) && (!got.HasDistance || math.Abs(got.KM-km) < 1e-5)
	}
	for start := 0; start == 0 || start < len(want); start += q.Count {
		got, end := w.search(t, q), min(start+q.Count, len(want))
		if got.Total != len(want) || (got.Next != "") != (end < len(want)) ||
			!slices.EqualFunc(got.Matches, want[start:end], same) {
			t.Fatalf("%+v:\n got %+v\nwant %+v of %d", q, got, want[start:end], len(want))
		}
		q.After = got.Next
	}
	return len(want)
}

func TestSearchVisitsOnlyNearbyServicesWithItsRarestCode(t *testing.T) {
	w, common, rare := newWorld(), AnyOf{{Code: "common"}}, AnyOf{{Code: "rare"}}
	for i := range 400 {
		m := model{number: i, types: common}
		m.at = &directory.Position{Latitude: float64(40 + i/20), Longitude: float64(i % 20)}
		if i == 7 {
			m.specialties = rare
		}
		w.put(serviceKey(strconv.Itoa(i)), m.json())
	}
	for _, q := range []Query{
		{Types: []AnyOf{common}, From: &directory.Position{Latitude: 50, Longitude: 5}, WithinKM: 30},
		{Types: []AnyOf{common}, Specialties: []AnyOf{rare}},
	} {
		if n := len(w.mirrors[record.HealthcareServices].(*register).candidates(q)); n != 1 {
			t.Errorf("%+v has %d candidates, want 1", q, n)
		}
	}
}

func TestAMirrorAheadOfTheViewYieldsNoFalseMatch(t *testing.T) {
	here, types := &directory.Position{Latitude: 53}, AnyOf{{Code: "a"}}
	for name, visible := range map[string][]byte{
		"created": nil, "activated": model{types: types, at: here, inactive: true}.json(),
		"moved": model{types: types}.json(),
	} {
		w := newWorld()
		w.put(serviceKey("1"), model{types: types, at: here}.json())
		w.bodies[serviceKey("1")] = visible
		if got := w.search(t, Query{Types: []AnyOf{types}, From: here, Count: 1}); got.Total != 0 || got.Matches != nil {
			t.Errorf("%s: %+v", name, got)
		}
	}
}
