package e2e

import (
	"fmt"
	"net/http/httptest"
	"net/url"
	"path"
	"slices"
	"strings"
	"testing"

	"vertebra/api/framework/access"
	"vertebra/api/services/events"
	"vertebra/cluster/backup"
	"vertebra/cluster/clustertest"
	"vertebra/storage/record"
)

// onePatient precedes the NHS number in the criteria of an explicit subscription.
const onePatient = "Patient.identifier=http://fhir.nhs.net/Id/nhs-number|"

// subscribeToMoves subscribes a mailbox of A83008 to some patients' changes of address, and returns the ID.
func (w *erasureRig) subscribeToMoves(patients string) string {
	w.t.Helper()
	resp := w.send("nems:A83008", "POST", nems+"/Subscription", fmt.Sprintf(`{"resourceType":"Subscription",
		"status":"requested","reason":"Care",
		"channel":{"type":"message","endpoint":%q,"payload":"application/fhir+json"},"contact":[{"system":"url",
		"value":"https://directory.spineservices.nhs.uk/STU3/Organization/A83008","use":"work"}],"criteria":%q}`,
		lifeMailbox, "/Bundle?type=message&"+patients+"&MessageHeader.event=pds-change-of-address-1"),
		subscriptionHeaders("Post")...)
	w.expect(resp, 201)
	return path.Base(resp.Header().Get("Location"))
}

// askSubscription sends a request about a message subscription. verb is Get or Delete.
func (w *erasureRig) askSubscription(verb, id string) *httptest.ResponseRecorder {
	return w.send("nems:A83008", strings.ToUpper(verb), nems+"/Subscription/"+id, "", subscriptionHeaders(verb)...)
}

// signalSubscription returns the body of a subscription to signals.
func signalSubscription(criteria, mailbox, workflow string) string {
	return fmt.Sprintf(`{"resourceType":"Subscription","status":"requested","reason":"Free text","criteria":%q,
		"channel":{"type":"message","endpoint":"mesh://%s?workflow_id=%s","payload":"application/json"}}`,
		criteria, mailbox, workflow)
}

// expectNoTrace checks that no record of subscriptions, and none of their auxiliary ones, has any of the IDs.
func (w *erasureRig) expectNoTrace(ids ...string) {
	w.t.Helper()
	tables := events.RecordTypes()[0].Tables()
	for _, stored := range w.storedTexts(nil) {
		isNamed := slices.ContainsFunc(ids, func(id string) bool { return strings.Contains(stored.text, id) })
		if isNamed && slices.Contains(tables, stored.key.Table) {
			w.t.Errorf("table %d still has %.100s", stored.key.Table, stored.text)
		}
	}
}

func TestARestoreRevivesNoMessageSubscription(t *testing.T) {
	t.Parallel()
	for name, goBack := range waysBack() {
		clustertest.RunSimulated(t, name, func(t *testing.T) {
			w, location := newErasureRig(t, 1), t.TempDir()
			const practice = "subscriptionRuleType=GP_GP_GP&Organization.identifier=A83008"
			stays, leaves, renewed := someoneAt(1), someoneAt(2), someoneAt(3)
			w.load(stays.plain(), leaves.plain(), renewed.plain())
			kept := w.subscribeToMoves(onePatient + stays.number)
			byClient := []string{
				w.subscribeToMoves(onePatient + leaves.number), w.subscribeToMoves(onePatient + renewed.number),
				w.subscribeToMoves(practice),
			}
			byOperator := []string{w.subscribeToMoves(onePatient + leaves.number), w.subscribeToMoves(practice)}
			backupID, stale := w.saveAndBackUp(t, location)

			for _, id := range byClient {
				w.expect(w.askSubscription("Delete", id), 200)
			}
			for _, id := range byOperator {
				w.expect(w.admin("POST", "events/unsubscribe", "id", id), 200)
			}
			later := w.subscribeToMoves(onePatient + renewed.number)
			clustertest.Pause(t, recordingTime)
			goBack(w, t, location, backupID, stale)

			gone := slices.Concat(byClient, byOperator, []string{later})
			for _, id := range gone {
				w.expect(w.askSubscription("Get", id), 404)
			}
			w.expect(w.askSubscription("Get", kept), 200)
			w.expectNoTrace(gone...)
			for _, d := range []*details{&stays, &leaves, &renewed} {
				w.moveHouse(d, "LS1 6AE")
			}
			received := follower{spine: w.spine, mailbox: lifeMailbox}.signals()
			if len(received) != 1 || !strings.Contains(received[0].Raw, stays.number) {
				t.Errorf("the mailbox has %d messages, want the one of the remaining subscription", len(received))
			}
			clustertest.CheckIntegrity(t, w.Node.Node)
		})
	}
}

func TestARestoreKeepsSignalsToWhatHeldAtBothMoments(t *testing.T) {
	t.Parallel()
	const all, mailbox = "eventType=" + recordSignal, "CLINIC"
	const some, others = all + " AND gpcode='A83008'", all + " AND gpcode='B86016'"
	// An empty later means a deletion, and an empty want that the subscription has ended.
	cases := []struct{ name, before, later, want string }{
		{"deleted", all, "", ""},
		{"narrowed", all, signalSubscription(some, mailbox, "W"), some},
		{"widened", some, signalSubscription(all, mailbox, "W"), some},
		{"given another workflow", some, signalSubscription(some, mailbox, "OTHER"), some},
		{"given other conditions", some, signalSubscription(others, mailbox, "W"), ""},
		{"given another type", all, signalSubscription("eventType="+numberSignal, mailbox, "W"), ""},
		{"moved", all, signalSubscription(all, lifeMailbox, "W"), ""},
	}
	for name, goBack := range waysBack() {
		clustertest.RunSimulated(t, name, func(t *testing.T) {
			w, location := newErasureRig(t, 1), t.TempDir()
			send := func(method, path, body string) *httptest.ResponseRecorder {
				return follower{spine: w.spine, persona: "app:mns"}.send(method, "/subscriptions"+path, body)
			}
			webhook := func(fields ...string) (id, secret string) {
				resp := w.expect(w.admin("POST", "events/webhook", fields...), 200)
				return resp.Get("id").Str, resp.Get("secret").Str
			}
			var ids []string
			for _, c := range cases {
				created := w.expect(send("POST", "", signalSubscription(c.before, mailbox, "W")), 201)
				ids = append(ids, created.Get("id").Str)
			}
			ended, _ := webhook("criteria", all, "url", "http://first.invalid")
			moved, _ := webhook("criteria", all, "url", "http://first.invalid")
			narrowed, _ := webhook("criteria", all, "url", "http://first.invalid")
			backupID, stale := w.saveAndBackUp(t, location)

			for i, c := range cases {
				method := "PUT"
				if c.later == "" {
					method = "DELETE"
				}
				w.expect(send(method, "/"+ids[i], c.later), 204)
			}
			webhook("id", ended)
			webhook("replace", moved, "url", "http://second.invalid")
			webhook("replace", narrowed, "criteria", some)
			secret := w.secretOf(narrowed)
			for _, p := range recordedProtections(t, location) {
				if strings.Contains(string(p.Body), "Free text") {
					t.Errorf("the archive has a subscription's resource: %s", p.Body)
				}
			}
			goBack(w, t, location, backupID, stale)

			for i, c := range cases {
				resp := send("GET", "/"+ids[i], "")
				if c.want == "" {
					if resp.Code != 404 {
						t.Errorf("a subscription that was %s reads as %s", c.name, resp.Body)
					}
					continue
				}
				w.expect(resp, 200, "criteria", c.want, "channel.endpoint", "mesh://"+mailbox+"?workflow_id=W")
				w.expect(send("DELETE", "/"+ids[i], ""), 204)
			}
			w.expectNoTrace(append(ids, ended, moved)...)
			w.expect(w.admin("GET", "events/webhooks"), 200,
				"webhooks.#", "1", "webhooks.0.id", narrowed, "webhooks.0.criteria", some)
			if w.secretOf(narrowed) != secret {
				t.Error("the webhook signs with the secret that was replaced")
			}
		})
	}
}

// secretOf returns the signing key of a webhook.
func (w *erasureRig) secretOf(id string) (secret string) {
	err := w.store.View(w.t.Context(), events.RegistrySubject, func(r record.Reader) error {
		hook, _, err := events.FindHook(r, id)
		secret = string(hook.Secret)
		return err
	})
	if err != nil {
		w.t.Fatal(err)
	}
	return secret
}

func TestARestorePutsNoPatientBackOnAList(t *testing.T) {
	t.Parallel()
	for name, goBack := range waysBack() {
		clustertest.RunSimulated(t, name, func(t *testing.T) {
			w, location := newErasureRig(t, 1), t.TempDir()
			list := func(persona, method, name string, d details, status int) {
				t.Helper()
				follower{spine: w.spine, persona: persona}.list(method, name, d.number, status)
			}
			const app, removedApp = "app:mns", "app:mns2"
			stays, removed, returns, merged := someoneAt(1), someoneAt(2), someoneAt(3), someoneAt(4)
			survivor := merged.but(func(d *details) { d.number = nth(5) })
			patients := []*details{&stays, &removed, &returns, &merged, &survivor}
			for _, d := range patients {
				w.load(d.plain())
			}
			for _, name := range []string{"ward", "clinic"} {
				follower{w.spine, app, "CLINIC"}.subscribe(201, recordSignal+" AND list='"+name+"'")
			}
			for _, d := range []details{stays, removed, returns, merged} {
				list(app, "PUT", "ward", d, 204)
			}
			list(app, "PUT", "clinic", removed, 204)
			list(removedApp, "PUT", "ward", stays, 204)
			backupID, stale := w.saveAndBackUp(t, location)

			list(app, "DELETE", "ward", removed, 204)
			list(app, "DELETE", "ward", returns, 204)
			w.expect(w.office("merge", mergeArgs(merged.number, survivor.number)), 200)
			list(app, "DELETE", "ward", survivor, 204)
			w.expect(follower{spine: w.spine, persona: app}.send("DELETE", "/lists/clinic", ""), 204)
			caller, _ := access.PersonaCaller(removedApp)
			w.expect(w.admin("DELETE", "applications?apiKey="+url.QueryEscape(caller.Application)), 200)
			clustertest.Pause(t, recordingTime)
			list(app, "PUT", "ward", returns, 204)
			list(app, "PUT", "clinic", survivor, 204)
			goBack(w, t, location, backupID, stale)

			// Only a newer backup shows that a patient was added again.
			followed := []string{stays.number}
			if name == "a restore with a newer backup" {
				followed = append(followed, returns.number)
			}
			list(removedApp, "GET", "ward", stays, 404)
			list(app, "PUT", "clinic", details{number: nth(6)}, 204) // a new list of that name has no former members
			for _, d := range patients {
				status := 404
				if slices.Contains(followed, d.number) {
					status = 204
				}
				list(app, "GET", "ward", *d, status)
				list(app, "GET", "clinic", *d, 404)
				w.moveHouse(d, "LS1 6AE")
			}
			follower{w.spine, app, "CLINIC"}.expectSignals("subject", followed...)
		})
	}
}

func TestAnErasureRecordsNoSubscription(t *testing.T) {
	clustertest.Simulate(t, func(t *testing.T) {
		w, location := newErasureRig(t, 1), t.TempDir()
		erased, other := w.newPatient(), w.newPatient()
		f := follower{spine: w.spine, persona: "app:mns"}
		w.subscribeToMoves(onePatient + erased.number)
		f.list("PUT", "ward", erased.number, 204)
		f.list("PUT", "ward", other.number, 204)
		clustertest.TakeBackup(t, w.Node.Node, backup.Job{Archive: location})
		f.list("DELETE", "ward", other.number, 204)
		w.mustErase(erased.number)

		var recorded []string
		for _, p := range recordedProtections(t, location) {
			if p.Table == record.Subscriptions || p.Table == record.PatientLists {
				recorded = append(recorded, p.Subject)
			}
		}
		// The rig repeats each transaction that may be repeated, and so registers a protection twice.
		if !slices.Equal(slices.Compact(recorded), []string{other.number}) {
			t.Errorf("the archive has the endings of %q, want only that of %s", recorded, other.number)
		}
	})
}
