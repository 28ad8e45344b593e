package mailboxes

import (
	"encoding/json"
	"errors"
	"fmt"
	"strings"
	"testing"

	"vertebra/api/framework/txn"
	"vertebra/storage/record"
	"vertebra/storage/record/recordtest"
)

func TestARemovedMailboxKeepsItsOwner(t *testing.T) {
	for name, remove := range map[string]txn.Func{
		"by an operator": func(tx *txn.Tx) error { return Remove(tx, "M") },
		"after the time of a restore": func(tx *txn.Tx) error {
			return Reapply(tx, record.Record{Key: registryKey("M")})
		},
	} {
		t.Run(name, func(t *testing.T) {
			shard := recordtest.New()
			update := func(fn txn.Func) error {
				mutation, err := txn.Rule(RegistrySubject("M"), fn)(shard)
				if err == nil && shard.Apply(mutation) != nil {
					t.Fatal("the change conflicts")
				}
				return err
			}
			register := func(ods string) error {
				m := Mailbox{ID: "M", ODS: ods, Password: "p", SharedKey: "k", Receives: []string{"W"}}
				return update(func(tx *txn.Tx) error { return Register(tx, m) })
			}
			expect := func(want int) {
				t.Helper()
				_, found, errFind := Find(shard, "M")
				listed, errList := Addresses(shard, Address{})
				receiving, errIndex := ReceivingOrganisations(shard, "W")
				if err := errors.Join(errFind, errList, errIndex); err != nil {
					t.Fatal(err)
				}
				if found != (want == 1) || len(listed) != want || len(receiving) != want {
					t.Fatalf("found: %v, listed: %v, receiving: %v; want %d of each", found, listed, receiving, want)
				}
			}
			if err := errors.Join(register("X1"), update(remove)); err != nil {
				t.Fatal(err)
			}
			expect(0)
			if err := register("X2"); !errors.Is(err, ErrBadMailbox) {
				t.Errorf("another organisation takes the ID: %v", err)
			}
			if err := register("X1"); err != nil {
				t.Fatal(err)
			}
			expect(1)
		})
	}
}

func TestARestoreGivesNoWorkflowBack(t *testing.T) {
	mailbox := func(sends, receives string, strict bool) Mailbox {
		return Mailbox{
			ID: "M", ODS: "X1", Password: "p", SharedKey: "k",
			Sends: strings.Fields(sends), Receives: strings.Fields(receives), Strict: strict,
		}
	}
	for name, c := range map[string]struct{ restored, later, want Mailbox }{
		"withdrawn": {mailbox("A B", "W V", false), mailbox("B C", "V", false), mailbox("B", "V", false)},
		"retired":   {mailbox("A", "W", false), mailbox("A", "", true), mailbox("A", "", true)},
		"limited":   {mailbox("*", "*", true), mailbox("A", "W", true), mailbox("A", "W", true)},
		"granted":   {mailbox("", "W", true), mailbox("A", "*", false), mailbox("", "W", true)},
	} {
		t.Run(name, func(t *testing.T) {
			shard := recordtest.New()
			update := func(fn txn.Func) (changed bool) {
				mutation, err := txn.Run(shard, RegistrySubject("M"), fn)
				if err != nil {
					t.Fatal(err)
				}
				shard.MustApply(t, mutation)
				return !mutation.IsZero()
			}
			update(func(tx *txn.Tx) error { return Register(tx, c.restored) })
			body, err := json.Marshal(c.later)
			if err != nil {
				t.Fatal(err)
			}
			reapply := func(tx *txn.Tx) error {
				return Reapply(tx, record.Record{Key: registryKey("M"), Version: 2, Body: body})
			}
			update(reapply)
			if update(reapply) {
				t.Error("a repeat changes the registration again")
			}

			got, _, errFind := Find(shard, "M")
			listed, errLookup := Lookup(shard, "X1", "W")
			receiving, errIndex := ReceivingOrganisations(shard, "W")
			if err := errors.Join(errFind, errLookup, errIndex); err != nil {
				t.Fatal(err)
			}
			if fmt.Sprint(got) != fmt.Sprint(c.want) {
				t.Errorf("got %+v, want %+v", got, c.want)
			}
			if want := c.want.address().Accepts("W"); (len(listed) == 1) != want || (len(receiving) == 1) != want {
				t.Errorf("the directory has %v and %v for the workflow W", listed, receiving)
			}
		})
	}
}
