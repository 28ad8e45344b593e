package preferences

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/iotest"
	"testing/synctest"
	"time"

	"vertebra/api/framework/people"
	"vertebra/api/framework/service"
	"vertebra/api/framework/tabular/tabulartest"
	"vertebra/api/framework/txn"
	"vertebra/storage/record"
	"vertebra/storage/record/recordtest"
)

const firstNumber, secondNumber = "9990000018", "9990000026"

// replyTo returns the reply to a file if nobody has opted out.
func replyTo(file string) (string, error) {
	f, err := readCheckFile(strings.NewReader(file))
	return string(f.reply(checkProgress{OptedOut: make([]byte, len(f.numbers))})), err
}

func TestFormsOfABulkCheck(t *testing.T) {
	const a, b = firstNumber, secondNumber
	for want, files := range map[string][]string{
		"":      {"", "NHS number\n"},
		a + ",": {a},
		a + ",\n": {
			a + "\n", a + ",\r", "\n" + a + ",\n\n,\n ", " " + a + " ,,\n", a + ";\n", a + "\t\n", `"` + a + `,"` + "\n",
			"999 000 0018,\n", "NHS Number\n" + a + ",\nNHS Number\n", "Notes;Patient NHS No\nseen;" + a + "\n",
		},
		InvalidReply: {
			"9990000010,\n", a + ",x\n", a + "," + b, "99900,00018", a + ",\n9990000010,\n", "9.99E+09\n", `"` + a,
			"NHS no\n" + a + "," + b, "Notes,NHS no\nseen", "Notes,NHS no\nsee," + b + "," + a,
		},
		fmt.Sprintf(headerReply, 2): {"\nCohort\n" + a, "\nNHS no,NHS no\n" + a + "," + b, "\nNHS no," + a},
	} {
		for _, file := range files {
			if got, err := replyTo(file); got != want || err != nil {
				t.Errorf("%q: got %q, %v; want %q", file, got, err, want)
			}
		}
	}
	broken := io.MultiReader(strings.NewReader(a+",\n"), iotest.ErrReader(context.Canceled))
	if _, err := readCheckFile(broken); !errors.Is(err, context.Canceled) {
		t.Error(err)
	}
}

func TestSavedForms(t *testing.T) {
	const table = firstNumber + ",\n" + secondNumber + ",\n"
	got := tabulartest.RunMailbox(t, table, func(file string) ([]string, error) {
		reply, err := replyTo(file)
		if strings.HasPrefix(reply, InvalidReply) {
			return nil, errors.New(reply)
		}
		return strings.Fields(reply), err
	})
	if !slices.Equal(got, strings.Fields(table)) {
		t.Error(got)
	}
}

func TestLimitOfABulkCheck(t *testing.T) {
	full := strings.Repeat(firstNumber+",\n", maxUpholdRows)
	if got, err := replyTo(full); got != full {
		t.Errorf("at the limit: %.60q, %v", got, err)
	}
	if got, err := replyTo(full + secondNumber); got != tooManyReply {
		t.Errorf("over the limit: %.60q, %v", got, err)
	}
}

// FuzzUphold checks that a reply is a rejection, or a file of valid numbers that has itself as its reply.
func FuzzUphold(f *testing.F) {
	f.Add(firstNumber + ",\r\n" + secondNumber)
	f.Add("Notes,NHS no\nx," + firstNumber)
	f.Fuzz(func(t *testing.T, file string) {
		reply, err := replyTo(file)
		if err != nil {
			t.Fatal(err)
		}
		if again, _ := replyTo(reply); again != reply && !strings.HasPrefix(reply, "The file") {
			t.Errorf("%q becomes %q", reply, again)
		}
	})
}

// slowStore is one shard whose bounded-stale reads take a quarter of a second.
type slowStore struct {
	service.Store
	shard *recordtest.FakeShard
	mu    sync.Mutex
	reads int
}

func (s *slowStore) View(_ context.Context, _ record.Subject, fn func(record.Reader) error) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.reads++
	return fn(s.shard)
}

func (s *slowStore) Within(time.Duration) people.ViewFunc {
	return func(ctx context.Context, subject record.Subject, fn func(record.Reader) error) error {
		return errors.Join(service.Pause(ctx, time.Second/4), s.View(ctx, subject, fn))
	}
}

func (s *slowStore) Update(ctx context.Context, subject record.Subject, fn txn.Func) error {
	m, err := txn.Run(s.shard, subject, fn)
	if err := errors.Join(err, ctx.Err()); err != nil {
		return err
	}
	return s.shard.Apply(m)
}

// check delivers a file to a new server for each turn, and returns the reply. Every third turn is interrupted.
func (s *slowStore) check(t *testing.T, file string) string {
	var reply []byte
	for turn := 1; reply == nil && turn < 20; turn++ {
		limit, again := 30*time.Second, false
		if turn%3 == 0 {
			limit = 6 * time.Second
		}
		ctx, cancel := context.WithTimeout(t.Context(), limit)
		err := (&server{env: &service.Env{Store: s, Now: time.Now}}).checkOptOuts(ctx, service.InboundMessage{
			ID: "m", Workflow: UpholdWorkflow, Subject: "s", LocalID: "l", Body: strings.NewReader(file),
			RedeliverAfter: func(time.Duration) { again = true },
			Reply: func(_ context.Context, body io.Reader) (err error) {
				reply, err = io.ReadAll(body)
				return err
			},
		})
		cancel()
		if err == nil && !again {
			break
		}
	}
	return string(reply)
}

func TestABulkCheckOutlastsItsTurns(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := &slowStore{shard: recordtest.New()}
		key := consentKey(secondNumber)
		s.shard.Records[key] = record.Record{Key: key, Version: 1, Attributes: []byte(statusOptedOut + "id")}
		const kept = firstNumber + ",\n9990000034,\n"
		file := strings.Repeat(kept+secondNumber+",\n", 1500)
		if got := s.check(t, file+"1\n"); got != InvalidReply || s.reads > 0 {
			t.Errorf("an invalid file: %.60q after %d reads", got, s.reads)
		}
		if got := s.check(t, file); got != strings.Repeat(kept, 1500) {
			t.Errorf("%d bytes: %.60q", len(got), got)
		}
	})
}
