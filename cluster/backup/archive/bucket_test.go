package archive

import (
	"bytes"
	"errors"
	"fmt"
	"strings"
	"testing"

	"golang.org/x/sync/errgroup"

	"vertebra/cluster/backup/objstore"
	"vertebra/lab/labbucket"
)

func TestABucket(t *testing.T) {
	endpoint := labbucket.Start(t)
	open := func(name string) *Archive { return must(Open("s3://"+name+"?endpoint="+endpoint, keys(1, "a"))) }
	a := open(labbucket.Bucket + "/a prefix/ö")
	lifeOfAnArchive(t, a)
	if found, err := open(labbucket.Bucket + "/a").Clusters(t.Context()); err != nil || len(found) > 0 {
		t.Errorf("a prefix of the prefix has %v: %v", found, err)
	}

	root := open(labbucket.Bucket)
	large := bytes.Repeat([]byte("0123456789abcdef"), 34<<16) // the largest part, which would default to multipart
	must(root.put(t.Context(), "large", large))
	if got := must(root.get(t.Context(), "large")); !bytes.Equal(got, large) {
		t.Errorf("%d bytes of %d", len(got), len(large))
	}
	const many = 1100 // more than one page of a listing
	var putting errgroup.Group
	putting.SetLimit(readAhead)
	for i := range many {
		putting.Go(func() error { return root.store.create(t.Context(), fmt.Sprintf("many/%04d", i), []byte{1}) })
	}
	check(t, putting.Wait())
	if items := must(root.store.list(t.Context(), "many")); len(items) != many || items[many-1] != (objstore.Item{Name: "1099", Bytes: 1, Folder: false}) {
		t.Errorf("%d objects are listed", len(items))
	}
	var names []string
	for i := range many {
		names = append(names, fmt.Sprintf("many/%04d", i))
	}
	check(t, root.bucket.(*bucket).removeBatch(t.Context(), names[:2]))
	check(t, root.store.remove(t.Context(), names[2:]...))
	if left := must(root.store.list(t.Context(), "many")); len(left) > 0 {
		t.Errorf("%d objects were not deleted", len(left))
	}

	// Neither error may look like an empty archive.
	if _, _, err := open("no-such-bucket").Backups(t.Context()); err == nil || objstore.IsDamage(err) {
		t.Errorf("a bucket that is not there: %v", err)
	}
	t.Setenv("AWS_SECRET_ACCESS_KEY", "wrong-secret")
	_, err := open(labbucket.Bucket).get(t.Context(), "large")
	if err == nil || errors.Is(err, objstore.ErrMissing) || !strings.Contains(err.Error(), "AWS_SECRET_ACCESS_KEY") || strings.Contains(err.Error(), "wrong-secret") {
		t.Errorf("a wrong secret: %v", err)
	}
}
