package e2e

import (
	"fmt"
	"math/rand/v2"
	"net/http/httptest"
	"net/url"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/google/uuid"
	"github.com/tidwall/gjson"

	"vertebra/api/framework/access"
	"vertebra/api/services/mailboxes"
	"vertebra/cluster"
	"vertebra/cluster/base"
	"vertebra/cluster/clustertest"
	"vertebra/cluster/placement"
	"vertebra/cluster/versions"
	"vertebra/lab/testenv"
	"vertebra/storage/record"
)

const (
	recordSignal, flagsSignal   = "pds-record-change-2", "patientflags-change-1"
	numberSignal, pointerSignal = "nhs-number-change-2", "nrl-pointer-change-1"
)

// follower is an application that follows patients, and gets their signals in a mailbox.
type follower struct {
	*spine
	persona, mailbox string
}

func (s *spine) follower(persona, mailbox string) follower {
	s.change(string(mailboxes.RegistrySubject(mailbox)), practiceMailbox(mailbox))
	s.pass(2 * time.Second)
	return follower{s, persona, mailbox}
}

func (f follower) send(method, path, body string, headers ...string) *httptest.ResponseRecorder {
	headers = append(headers, "Content-Type", "application/fhir+json", "X-Correlation-ID", uuid.NewString(),
		"NHSD-End-User-Organisation-ODS", "A83008")
	return f.ask(f.persona, method, "/multicast-notification-service"+path, body, headers...)
}

func (f follower) subscribe(status int, criteria string) {
	f.t.Helper()
	f.expect(f.send("POST", "/subscriptions", fmt.Sprintf(`{"resourceType":"Subscription","status":"requested","reason":"Care",
		"criteria":%q,"channel":{"type":"message","endpoint":"mesh://%s?workflow_id=W","payload":"application/json"}}`,
		"eventType="+criteria, f.mailbox)), status)
}

func (f follower) list(method, name, number string, status int) {
	f.t.Helper()
	f.expect(f.send(method, "/lists/"+name+"/"+number, ""), status)
}

// signals waits for the deliveries that are under way, and empties the mailbox.
func (f follower) signals() (all []gjson.Result) {
	clustertest.Pause(f.t, 3*time.Second)
	inbox := "/messageexchange/" + f.mailbox + "/inbox"
	for _, id := range f.expect(f.ask(f.mailbox, "GET", inbox, ""), 200).Get("messages").Array() {
		if resp := f.ask(f.mailbox, "GET", inbox+"/"+id.Str, ""); resp.Code != 410 {
			all = append(all, f.expect(resp, 200))
		}
		f.expect(f.ask(f.mailbox, "PUT", inbox+"/"+id.Str+"/status/acknowledged", ""), 200)
	}
	return all
}

// expectSignals checks the new signals in any order. Each is the values at some paths, separated by spaces.
func (f follower) expectSignals(paths string, want ...string) {
	f.t.Helper()
	var got []string
	for _, signal := range f.signals() {
		var values []string
		for path := range strings.FieldsSeq(paths) {
			values = append(values, signal.Get(path).String())
		}
		got = append(got, strings.Join(values, " "))
	}
	slices.Sort(got)
	slices.Sort(want)
	if !slices.Equal(got, want) {
		f.t.Errorf("got the signals %q, want %q", got, want)
	}
}

// moveHouse gives a patient another postcode, by a load that is announced.
func (s *spine) moveHouse(d *details, postcode string) {
	d.postcode = postcode
	s.load(d.line("U", "", `"announce":true`))
}

func TestSubscribersLearnWhatToHideAndSeparate(t *testing.T) {
	clustertest.Simulate(t, func(t *testing.T) {
		s := newIdentitySpine(t)
		f := s.follower("app:mns", "B86016A")
		for _, kind := range []string{recordSignal, flagsSignal, numberSignal} {
			f.subscribe(201, kind)
		}
		const paths = "subject type"
		hides := func(numbers ...string) (want []string) {
			for _, n := range numbers {
				want = append(want, n+" "+flagsSignal, n+" "+recordSignal)
			}
			return want
		}
		a, b, hidden := someoneAt(1), someoneAt(2), someoneAt(3)
		s.load(a.plain(), b.plain(), hidden.line("R", "", ""), a.but(func(d *details) { d.postcode = "LS1 6AE" }).plain())
		f.expectSignals(paths)

		s.expect(s.office("merge", mergeArgs(a.number, b.number)), 200)
		f.expectSignals(paths, a.number+" "+numberSignal, a.number+" "+recordSignal)
		s.load(b.line("R", registeredA, ""))
		f.expectSignals(paths, hides(a.number, b.number)...)
		s.expect(s.office("restrict", numberArg("patient", b.number), codeArg("confidentiality", "V")), 200)
		f.expectSignals(paths, hides(a.number, b.number)...)
		s.expect(s.office("restrict", numberArg("patient", b.number), codeArg("confidentiality", "U")), 200)
		f.expectSignals(paths, hides(a.number, b.number)...)
		s.expect(s.office("merge", mergeArgs(b.number, hidden.number)), 200)
		f.expectSignals(paths, hides(a.number, b.number)...)
		s.expect(s.office("unmerge", numberArg("patient", b.number)), 200)
		f.signals()

		// No field tells a new identity from another invalidation.
		const all = "subject type versionid filtering @keys"
		invalid := func(n string) string {
			return n + " " + numberSignal + `   ["specversion","id","source","type","time","dataref","subject"]`
		}
		s.expect(s.office("new-identity", adoptionArgs(b.number)), 200)
		f.expectSignals(all, invalid(a.number), invalid(b.number))
		s.expect(s.office("invalidate", numberArg("patient", hidden.number)), 200)
		f.expectSignals(all, invalid(hidden.number))
	})
}

func TestListsOfPatients(t *testing.T) {
	clustertest.Simulate(t, func(t *testing.T) {
		s := newIdentitySpine(t)
		f, other := s.follower("app:mns", "B86016A"), s.follower("app:mns2", "B86016B")
		a, b, c := someoneAt(1), someoneAt(2), someoneAt(3)
		s.load(a.plain(), b.plain(), c.plain())
		f.subscribe(201, recordSignal+" AND list='ward' AND changed_address=true")
		other.subscribe(201, recordSignal+" AND list='ward'")
		for _, n := range []string{a.number, a.number, b.number, nth(99)} {
			f.list("PUT", "ward", n, 204)
		}
		f.list("PUT", "no_name", a.number, 400)
		f.list("PUT", "ward", "9990000010", 400)
		other.list("GET", "ward", a.number, 404)
		s.moveHouse(&a, "LS1 6AE")
		s.moveHouse(&c, "LS1 6AE")
		f.expectSignals("subject", a.number)

		// Two numbers of the patient are on the list, and the survivor is not.
		s.expect(s.office("merge", mergeArgs(a.number, b.number)), 200)
		s.expect(s.office("merge", mergeArgs(b.number, c.number)), 200)
		f.list("GET", "ward", c.number, 204)
		s.moveHouse(&c, "LS2 7UE")
		f.expectSignals("subject", c.number)

		s.expect(s.office("unmerge", numberArg("patient", b.number)), 200)
		f.list("GET", "ward", c.number, 404)
		f.signals()
		s.moveHouse(&c, "LS1 6AE")
		f.list("DELETE", "ward", b.number, 204)
		f.list("DELETE", "ward", b.number, 204)
		f.list("GET", "ward", a.number, 404)
		s.moveHouse(&b, "LS1 6AE")
		f.expectSignals("subject")
		other.expectSignals("subject")

		// A former identity responds like any other number, and the new one is on no list.
		f.list("PUT", "ward", c.number, 204)
		adopted := s.expect(s.office("new-identity", adoptionArgs(c.number)), 200).Get(newPath).Str
		f.list("GET", "ward", c.number, 204)
		f.list("GET", "ward", adopted, 404)
		f.list("DELETE", "ward", c.number, 204)
		f.list("PUT", "ward", c.number, 204)

		for i := range 99 {
			f.list("PUT", fmt.Sprint("list-", i), c.number, 204)
		}
		s.expect(f.send("PUT", "/lists/another/"+a.number, ""), 422, "issue.0.code", "too-costly")
		other.list("PUT", "ward", c.number, 204)
		f.expect(f.send("DELETE", "/lists/list-0", ""), 204)
		f.list("PUT", "another", a.number, 204)

		f.list("PUT", "ward", b.number, 204)
		s.mustErase(b.number)
		f.list("PUT", "ward", b.number, 204)
		f.list("GET", "ward", b.number, 404)
	})
}

func TestDeletedListHasNoMembers(t *testing.T) {
	clustertest.Simulate(t, func(t *testing.T) {
		s := newIdentitySpine(t)
		f, other := s.follower("app:mns", "B86016A"), s.follower("app:mns2", "B86016B")
		a, b := someoneAt(1), someoneAt(2)
		s.load(a.plain(), b.plain())
		for _, each := range []follower{f, other} {
			each.subscribe(201, recordSignal+" AND list='ward'")
			each.list("PUT", "ward", a.number, 204)
		}
		f.list("PUT", "clinic", a.number, 204)
		f.expect(f.send("DELETE", "/lists/no_name", ""), 400)
		f.list("DELETE", "clinic", "", 400) // a missing number must not delete the list
		for range 2 {
			f.expect(f.send("DELETE", "/lists/ward", ""), 204)
		}
		f.list("GET", "ward", a.number, 404)
		f.list("GET", "clinic", a.number, 204)

		// The subscription uses a new list of that name.
		f.list("PUT", "ward", b.number, 204)
		f.list("GET", "ward", a.number, 404)
		s.moveHouse(&a, "LS1 6AE")
		s.moveHouse(&b, "LS1 6AE")
		f.expectSignals("subject", b.number)
		other.expectSignals("subject", a.number)
		f.list("PUT", "ward", a.number, 204)
		s.moveHouse(&a, "LS2 7UE")
		f.expectSignals("subject", a.number)

		// A later application of the same name inherits no members, and the next addition removes the stale ones.
		caller, _ := access.PersonaCaller(f.persona)
		s.expect(s.admin("DELETE", "applications?apiKey="+url.QueryEscape(caller.Application)), 200)
		f.list("GET", "ward", a.number, 404)
		other.list("PUT", "clinic", a.number, 204)
		view, err := s.View(t.Context(), record.Subject(a.number), base.Freshness{})
		clustertest.NoError(t, err)
		defer view.Close()
		stored := 0
		for range view.Scan(record.Subject(a.number), record.PatientLists) {
			stored++
		}
		if stored != 2 {
			t.Errorf("%d memberships are stored, want the other application's two", stored)
		}
	})
}

func TestALateRetryChangesNoList(t *testing.T) {
	clustertest.Simulate(t, func(t *testing.T) {
		s := newIdentitySpine(t)
		f, a := s.follower("app:mns", "B86016A"), someoneAt(1)
		s.load(a.plain())
		attempt := func(method, path string, id int) {
			f.expect(f.send(method, path, "", "X-Request-ID", fmt.Sprintf("00000000-0000-4000-8000-%012d", id)), 204)
		}
		member := "/lists/ward/" + a.number
		attempt("DELETE", "/lists/ward", 1) // the list does not exist yet
		attempt("PUT", member, 2)
		attempt("DELETE", "/lists/ward", 1)
		f.list("GET", "ward", a.number, 204)
		attempt("DELETE", member, 3)
		attempt("PUT", member, 2)
		f.list("GET", "ward", a.number, 404)
		attempt("PUT", member, 4)
		attempt("DELETE", member, 3)
		f.list("GET", "ward", a.number, 204)
	})
}

func TestListIsNotDeletedBesideThePreviousRelease(t *testing.T) {
	clustertest.Simulate(t, func(t *testing.T) {
		s := newSpines(t, 1, func(c *cluster.Config) { c.MaxVersion = versions.Oldest })[0]
		f := follower{spine: s, persona: "app:mns"}
		f.list("PUT", "ward", nth(1), 204)
		f.expect(f.send("DELETE", "/lists/ward", ""), 503)
		caller, _ := access.PersonaCaller(f.persona)
		s.admin("DELETE", "applications?apiKey="+url.QueryEscape(caller.Application))
		f.list("GET", "ward", nth(1), 204)
	})
}

func TestSignalsAboutPointers(t *testing.T) {
	clustertest.Simulate(t, func(t *testing.T) {
		s := newPointerSpine(t)
		f := s.follower("app:mns", "B86016A")
		a, b, hidden := someoneAt(1), someoneAt(2), someoneAt(3)
		s.load(a.plain(), b.plain(), hidden.line("R", "", ""))
		const listed = pointerSignal + " AND list='ward'"
		f.subscribe(403, listed)
		s.grantPointers(f.persona, crisisPlan)
		f.subscribe(400, pointerSignal+" AND custodian=A83008")
		f.subscribe(201, listed)
		f.list("PUT", "ward", b.number, 204)
		f.list("PUT", "ward", hidden.number, 204)
		s.expect(s.office("merge", mergeArgs(a.number, b.number)), 200)

		const paths = "subject filtering.action filtering.pointertype filtering.custodian"
		signal := func(d details, action string) string { return d.number + " " + action + " 736253002 A83008" }
		retried := uuid.NewString()
		for range 2 {
			s.expect(s.produce("PUT", "", planOf(a.number, "v1"), "X-Request-ID", retried), 201)
		}
		s.expect(s.produce("PUT", "", planOf(a.number, "v1")), 409)
		s.expect(s.produce("POST", "", planOf(a.number, "v1"), ifNoneExist, "identifier=v1"), 200)
		s.expect(s.produce("PUT", "", planOf(hidden.number, "hidden")), 201)
		s.expect(s.produce("PUT", "", strings.ReplaceAll(planOf(b.number, "folder"), "736253002", "16521000000101")), 201)
		second := planOf(b.number, "v2", "replaces", "v1")
		s.expect(s.produce("PUT", "", second), 201)
		s.expect(s.produce("PUT", "/A83008-v2", second), 200)
		f.expectSignals(paths, signal(a, "CREATE"), signal(b, "SUPERSEDE"), signal(b, "UPDATE"))
		s.expect(s.produce("DELETE", "/A83008-v2", ""), 200)
		if got := f.signals(); len(got) != 1 || !strings.HasSuffix(got[0].Get("dataref").Str, consumer+"/A83008-v2") {
			t.Errorf("a deletion sends %v", got)
		}

		// A signal that already waits in the mailbox needs the grant too.
		s.expect(s.produce("PUT", "", planOf(b.number, "v3")), 201)
		clustertest.Pause(t, 3*time.Second)
		s.grantPointers(f.persona, lloydGeorge)
		f.expectSignals(paths)

		hook := []string{"criteria", "eventType=" + listed, "url", "http://receiver.invalid"}
		s.expect(s.admin("POST", "events/webhook", hook...), 400)
		s.expect(s.admin("POST", "events/webhook", append(hook, "application", "sandbox-mns", "ods", "B85001")...), 400)
		s.expect(s.admin("POST", "events/webhook", append(hook, "application", "sandbox-mns", "ods", "A83008")...), 200)
	})
}

// localCopy is what a subscriber keeps under one NHS number.
type localCopy struct {
	id, shown string
	version   int64
}

// readCopy reads a number. Of a restricted patient, only the restriction counts, because no other change is signalled.
func (s *spine) readCopy(number string) localCopy {
	resp := s.readPatient(number)
	if resp.Code == 404 {
		return localCopy{shown: "invalid"}
	}
	p := s.expect(resp, 200)
	c := localCopy{id: p.Get("id").Str, shown: p.Get("meta.security.0.code").Str, version: p.Get("meta.versionId").Int()}
	if c.shown == "U" {
		c.shown = c.id + p.Get("address").Raw
	}
	return c
}

func TestASubscriberThatRereadsWhenSignalledStaysInStep(t *testing.T) {
	t.Parallel()
	for seed := range uint64(testenv.Size(1, 8)) {
		clustertest.RunSimulated(t, fmt.Sprint(seed), func(t *testing.T) { followPatients(t, rand.New(rand.NewPCG(seed, 151))) })
	}
}

func followPatients(t *testing.T, rng *rand.Rand) {
	spines := newSpines(t, 3)
	s := spines[0]
	f := s.follower("app:mns", "B86016A")
	patients, copies, versions := make([]details, 10), map[string]localCopy{}, map[string]int64{}
	for i := range patients {
		patients[i] = someoneAt(i)
		s.load(patients[i].plain())
		f.list("PUT", "index", patients[i].number, 204)
		copies[patients[i].number] = s.readCopy(patients[i].number)
	}
	for _, kind := range []string{recordSignal, flagsSignal, numberSignal} {
		f.subscribe(201, kind+" AND list='index'")
	}
	// Many of the changes break a rule, and are rejected.
	load := func(line string) { _ = s.loadLine(line) }
	var history []string
	for step := range testenv.Size(40, 80) {
		p, other, office := &patients[rng.IntN(len(patients))], patients[rng.IntN(len(patients))], spines[rng.IntN(3)].office
		label, action := []string{"U", "U", "U", "R", "V"}[rng.IntN(5)], rng.IntN(40)
		history = append(history, fmt.Sprint(action, " ", p.number, " ", other.number, " ", label))
		switch {
		case action < 6:
			office("merge", mergeArgs(p.number, other.number))
		case action < 12:
			load(p.line(label, "", `"supersededBy":"`+other.number+`"`))
		case action < 18:
			office("unmerge", numberArg("patient", p.number))
		case action < 24: // it restricts the patient, or separates them
			load(p.line(label, "", ""))
		case action < 29:
			office("restrict", numberArg("patient", p.number), codeArg("confidentiality", label))
		case action < 34:
			moved := p.but(func(d *details) { d.postcode = fmt.Sprintf("LS%d 6AE", 1+step%20) })
			load(moved.line("U", "", ""))
			if s.storedPostcode(p.number) == moved.postcode {
				*p = moved
			}
		case action == 34:
			office("invalidate", numberArg("patient", p.number))
		case action == 35:
			load(p.line(label, "", `"invalidated":true`))
		case action == 36:
			office("new-identity", adoptionArgs(p.number))
		default:
			id, to := placement.ShardID(1+rng.IntN(2)), fmt.Sprint("n", 1+rng.IntN(3))
			s.await("the transfer", func() bool { return s.TransferLeader(t.Context(), id, to) == nil })
		}
		for number := range copies {
			if v := s.readCopy(number).version; v != 0 && v < versions[number] {
				t.Fatalf("the version under %s fell from %d to %d after %q", number, versions[number], v, history)
			} else if v != 0 {
				versions[number] = v
			}
		}
		if step%4 != 3 {
			continue
		}
		for _, signal := range f.signals() {
			subject := signal.Get("subject").Str
			for number, c := range copies {
				if number == subject || c.id == subject {
					copies[number] = s.readCopy(number)
				}
			}
		}
		for number, c := range copies {
			if now := s.readCopy(number); now.shown != c.shown {
				t.Fatalf("the copy of %s is %v, and a read %v, after %q", number, c, now, history)
			}
		}
	}
}

// storedPostcode returns the postcode in a number's own record, whatever a read shows.
func (s *spine) storedPostcode(number string) (postcode string) {
	key := record.Key{Subject: record.Subject(number), Table: record.Demographics}
	s.change(number, func(r record.Reader) (record.Mutation, error) {
		rec, _, err := r.Get(key)
		postcode = strings.Clone(gjson.GetBytes(rec.Body, "address.0.postalCode").Str)
		return record.Mutation{}, err
	})
	return postcode
}
