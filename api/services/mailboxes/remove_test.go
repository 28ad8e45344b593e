package mailboxes

import (
	"errors"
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
