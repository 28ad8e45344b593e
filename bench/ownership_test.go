package bench

import (
	"cmp"
	"errors"
	"fmt"
	"math/rand/v2"
	"net/http"
	"strings"
	"testing"
	"time"

	"vertebra/bench/care"
	"vertebra/bench/outcome"
	"vertebra/bench/people"
	"vertebra/bench/profile"
)

// Generators may have different numbers of clients, and the same nonce.
func TestGeneratorsNeverShareAPatient(t *testing.T) {
	rng := rand.New(rand.NewPCG(61, 1))
	for range 30 {
		generators := 1 + rng.IntN(5)
		size, owners := 40*generators+rng.IntN(100), map[string]string{}
		claim := func(patient any, owner ...any) {
			key := fmt.Sprint(patient)
			if other, ok := owners[key]; ok && other != fmt.Sprint(owner...) {
				t.Fatalf("%d generators, %d patients: %s and %v write to %s", generators, size, other, owner, key)
			}
			owners[key] = fmt.Sprint(owner...)
		}
		for g := range generators {
			s := LoadSettings{People: size, Clients: 1 + rng.IntN(10), Generator: g, Generators: generators, Seed: 1}
			load := newLoadGenerator([]Target{{}}, s, nil, nil)
			for _, m := range load.clients {
				for purpose := range 20 * blockSize {
					purpose %= blockSize
					switch i := m.ownedIndex(purpose); {
					case i < 0 || i >= size:
						t.Fatalf("index %d of %d", i, size)
					case purpose <= forReferrals:
						claim(i, g, purpose, m.number)
					default:
						claim(i, g, purpose)
					}
				}
				claim(load.nextLoaded(), g, "load", m.number)
				upload, err := m.drawRecord(t.Context(), putSummary)
				if err != nil {
					t.Fatal(err)
				}
				claim(upload.numbers[0], g)
			}
		}
	}
}

func TestGeneratorsSendDifferentRequests(t *testing.T) {
	first := func(g int) uint64 {
		s := LoadSettings{People: 100, Clients: 1, Generator: g, Generators: 2}
		return newLoadGenerator([]Target{{}}, s, nil, nil).clients[0].rng.Uint64()
	}
	if first(0) == first(1) {
		t.Error("two generators have the same random numbers")
	}
}

// The table comes from the list of operations, so a new kind of write fails here until it confirms its patient.
func TestWritesRequireTheMark(t *testing.T) {
	p := &profile.Profile{Seed: 1}
	node, target := startNode(t, Settings{})
	for name, test := range map[string]struct{ id, mark, fault string }{
		"own record":   {"", p.Generator().Mark(), ""},
		"no mark":      {"", "", faultForeign},
		"another mark": {"", "bench-2", faultForeign},
		"merged":       {"9000000009", p.Generator().Mark(), faultForeign},
	} {
		node.mu.Lock()
		node.read = func(number string) (int, string) {
			return http.StatusOK, fmt.Sprintf(`{"id":%q,"identifier":[{"system":%q,"value":%q}]}`,
				cmp.Or(test.id, number), people.MarkSystem, test.mark)
		}
		node.mu.Unlock()
		s := LoadSettings{People: 100, Clients: 1, Protocol: HTTP, Profile: p}
		load, err := NewLoadGenerator([]Target{target}, s, outcome.NewRecorder(time.Now()))
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(load.Close)
		for operation, draw := range operations() {
			if kindOf(operation) != outcome.KindWrite || operation == opCreate || operation == opPut { // new patients
				continue
			}
			if operation == opCollectEvent { // it needs an inbox, and changes patients only through opUpdate
				continue
			}
			m := load.clients[0]
			m.open = openResources{slots: make([]care.Slot, 1)}
			_, err := draw(m, t.Context())
			if failure, ok := errors.AsType[*lookupError](err); test.fault == "" && err != nil ||
				test.fault != "" && (!ok || failure.fault != test.fault) {
				t.Errorf("%s, %s: error %v, want %q", name, operation, err, test.fault)
			}
		}
	}
}

func TestPrepareRejectsAnotherGRPCServer(t *testing.T) {
	_, target := startNode(t, Settings{})
	conn, err := dialGRPC(target)
	if err != nil {
		t.Fatal(err)
	}
	defer conn.close()
	if err := conn.checkPort(t.Context()); err == nil || !strings.Contains(err.Error(), "--grpc") {
		t.Errorf("got %v, want advice to check --grpc", err)
	}
}
