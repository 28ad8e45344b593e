package archive

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"vertebra/cluster/backup/objstore"
	"vertebra/consensus/pacing"
	"vertebra/storage/record"
)

// faultyStore replaces those methods of a Store for which it has a function.
type faultyStore struct {
	Store
	create func(context.Context, string, []byte) error
	get    func(context.Context, string) ([]byte, error)
	list   func(context.Context, string, string) ([]objstore.Item, error)
}

// Create implements Store.
func (s *faultyStore) Create(ctx context.Context, name string, content []byte) error {
	if s.create != nil {
		return s.create(ctx, name, content)
	}
	return s.Store.Create(ctx, name, content)
}

// Get implements Store.
func (s *faultyStore) Get(ctx context.Context, name string) ([]byte, error) {
	if s.get != nil {
		return s.get(ctx, name)
	}
	return s.Store.Get(ctx, name)
}

// List implements Store.
func (s *faultyStore) List(ctx context.Context, folder, after string) ([]objstore.Item, error) {
	if s.list != nil {
		return s.list(ctx, folder, after)
	}
	return s.Store.List(ctx, folder, after)
}

func openFaulty(t *testing.T) (*Archive, *faultyStore) {
	faulty := &faultyStore{}
	return must(Open(t.TempDir(), keys(1, "a"))).WithStore(func(s Store) Store { faulty.Store = s; return faulty }), faulty
}

func TestRequestsAreRetried(t *testing.T) {
	errBusy := errors.New("busy")
	fail := func(err error) func(context.Context) error { return func(context.Context) error { return err } }
	hang := func(ctx context.Context) error { <-ctx.Done(); return ctx.Err() }
	trickle := func(ctx context.Context) error {
		for range 30 {
			pacing.Sleep(ctx, 20*time.Second)
			reportProgress(ctx)
		}
		return ctx.Err()
	}
	for name, c := range map[string]struct {
		fault         func(context.Context) error
		lasts, within time.Duration
		want          error
		retried       bool
	}{
		"four bad minutes": {fail(errBusy), 4 * time.Minute, 5 * time.Minute, nil, true},
		"a long outage":    {fail(errBusy), time.Hour, 6 * time.Minute, errBusy, true},
		"one stall":        {hang, time.Second, 31 * time.Second, nil, true},
		"endless stalls":   {hang, time.Hour, 7 * time.Minute, errStalled, true},
		"a slow download":  {trickle, time.Hour, 10 * time.Minute, nil, false},
		"a rejection":      {fail(rejection{errBusy}), time.Hour, 0, objstore.ErrRejected, false},
	} {
		synctest.Test(t, func(t *testing.T) {
			a, store := openFaulty(t)
			must(a.put(t.Context(), "a", nil))
			began, retried := time.Now(), false
			store.get = func(ctx context.Context, name string) ([]byte, error) {
				if time.Since(began) < c.lasts {
					if err := c.fault(ctx); err != nil {
						return nil, err
					}
				}
				return store.Store.Get(ctx, name)
			}
			_, err := a.WithRetryLog(func(error) { retried = true }).get(t.Context(), "a")
			if !errors.Is(err, c.want) || time.Since(began) > c.within || retried != c.retried {
				t.Errorf("%s: %v after %v, retried: %v", name, err, time.Since(began), retried)
			}
		})
	}
}

func TestRetriesKeepProgress(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		a, store := openFaulty(t)
		store.create = func(ctx context.Context, name string, content []byte) error {
			if err := store.Store.Create(ctx, name, content); err != nil {
				return err
			}
			return errors.New("the response was lost")
		}
		store.list = func(ctx context.Context, folder, after string) ([]objstore.Item, error) {
			items := must(store.Store.List(ctx, folder, after))
			if len(items) > 2 {
				return items[:2], errors.New("the second page failed")
			}
			return items, nil
		}
		for i := range 7 {
			must(a.put(t.Context(), fmt.Sprint("a/", i), nil))
		}
		if items := must(a.store.list(t.Context(), "a")); len(items) != 7 || items[6].Name != "6" {
			t.Errorf("listed %v", items)
		}
	})
}

// mockBucket returns a bucket whose requests go to a handler, one at a time.
func mockBucket(t *testing.T, handler http.HandlerFunc) *Archive {
	var mu sync.Mutex
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		mu.Lock()
		defer mu.Unlock()
		_, _ = io.Copy(io.Discard, r.Body)
		w.Header().Set("Last-Modified", noon.Format(http.TimeFormat))
		handler(w, r)
	}))
	t.Cleanup(server.Close)
	none := filepath.Join(t.TempDir(), "none")
	for name, value := range map[string]string{
		"AWS_ACCESS_KEY_ID": "id", "AWS_SECRET_ACCESS_KEY": "secret", "AWS_ACCESS_KEY": "", "AWS_SECRET_KEY": "",
		"AWS_SESSION_TOKEN": "", "AWS_PROFILE": "", "AWS_SHARED_CREDENTIALS_FILE": none, "AWS_CONFIG_FILE": none,
	} {
		t.Setenv(name, value)
	}
	return must(Open("s3://backups?region=test&endpoint="+server.URL, nil))
}

func s3Error(code string) string { return "<Error><Code>" + code + "</Code></Error>" }

func TestS3ErrorsAreClassified(t *testing.T) {
	for _, c := range []struct {
		status int
		body   string
		want   error // nil if the request is to be retried
	}{
		{404, s3Error("NoSuchKey"), objstore.ErrMissing},
		{404, "404 page not found", nil},
		{404, "<html>Not found</html>", nil},
		{404, s3Error("NoSuchBucket"), objstore.ErrRejected},
		{403, s3Error("AccessDenied"), objstore.ErrRejected},
		{403, s3Error("InvalidObjectState"), objstore.ErrMissing},
		{409, s3Error("ConditionalRequestConflict"), nil},
		{412, s3Error("PreconditionFailed"), objstore.ErrExists},
		{503, s3Error("SlowDown"), nil},
	} {
		a := mockBucket(t, func(w http.ResponseWriter, _ *http.Request) { http.Error(w, c.body, c.status) })
		_, err := a.bucket.Get(t.Context(), "a")
		for _, class := range []error{objstore.ErrMissing, objstore.ErrRejected, objstore.ErrExists} {
			if err == nil || errors.Is(err, class) != (c.want == class) {
				t.Errorf("%d %s: got %v, want %v", c.status, c.body, err, c.want)
			}
		}
	}
}

func TestCredentialsAreRequired(t *testing.T) {
	for _, c := range []struct{ id, file string }{{"", ""}, {"id", ""}, {"", "[default]\naws_access_key_id=a"}, {"", "hush"}} {
		a := mockBucket(t, func(http.ResponseWriter, *http.Request) { t.Errorf("%+v: a request was sent", c) })
		t.Setenv("AWS_ACCESS_KEY_ID", c.id)
		t.Setenv("AWS_SECRET_ACCESS_KEY", "")
		check(t, os.WriteFile(os.Getenv("AWS_SHARED_CREDENTIALS_FILE"), []byte(c.file), 0o600))
		if _, err := a.get(t.Context(), "a"); !errors.Is(err, objstore.ErrRejected) || strings.Contains(err.Error(), "hush") {
			t.Errorf("%+v: %v", c, err)
		}
	}
}

// The server has versioning, and supports neither conditional writes nor DeleteObjects.
func TestAMinimalS3Server(t *testing.T) {
	var methods []string
	a := mockBucket(t, func(w http.ResponseWriter, r *http.Request) {
		switch methods = append(methods, r.Method); {
		case r.Method == http.MethodPost, r.Header.Get("If-None-Match") != "":
			http.Error(w, s3Error("NotImplemented"), http.StatusNotImplemented)
		case r.Method == http.MethodGet && r.URL.Path == "/backups/new":
			http.Error(w, s3Error("NoSuchKey"), http.StatusNotFound)
		case r.Method == http.MethodDelete:
			w.Header().Set("X-Amz-Delete-Marker", "true")
			w.WriteHeader(http.StatusNoContent)
		}
	})
	check(t, a.store.create(t.Context(), "new", []byte{1}))
	if err := a.store.create(t.Context(), "taken", []byte{1}); !errors.Is(err, objstore.ErrExists) {
		t.Errorf("overwriting an object: %v", err)
	}
	check(t, errors.Join(a.store.remove(t.Context(), "a", "b"), a.store.remove(t.Context(), "c", "d")))
	if want := strings.Fields("PUT GET PUT GET POST DELETE DELETE DELETE DELETE"); !slices.Equal(methods, want) {
		t.Errorf("got requests %v, want %v", methods, want)
	}
	if a.VersioningWarning() == "" {
		t.Error("the delete markers were not noticed")
	}
}

func TestEarlierProtectionsAreNotListed(t *testing.T) {
	a, store := openFaulty(t)
	c, since := a.Cluster("c1"), time.Date(2026, 11, 20, 12, 0, 0, 0, time.UTC)
	for _, age := range []time.Duration{48 * time.Hour, clockMargin, 0} {
		must(c.PutProtections(t.Context(), "", []record.Protection{{Time: since.Add(-age)}}))
	}
	listed := 0
	store.list = func(ctx context.Context, folder, after string) ([]objstore.Item, error) {
		items, err := store.Store.List(ctx, folder, after)
		listed += len(items)
		return items, err
	}
	found := must(c.Protections(t.Context(), since, nil, func(err error) { t.Error(err) }))
	if len(found) != 2 || listed != 2 {
		t.Errorf("found %d protections among %d objects, want 2 of each", len(found), listed)
	}
}
