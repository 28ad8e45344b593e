package archive

import (
	"bytes"
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"os"
	"path"
	"slices"
	"strings"
	"sync/atomic"

	"github.com/minio/minio-go/v7"
	"github.com/minio/minio-go/v7/pkg/credentials"

	"vertebra/cluster/backup/objstore"
	"vertebra/consensus/dial"
)

// bucket is a Store that speaks S3.
type bucket struct {
	objstore.Bucket
	client *minio.Client
	// noConditions and noBatches are set once the server turns out to lack If-None-Match or DeleteObjects.
	noConditions, noBatches atomic.Bool
	// versioned is set once a deletion has only added a delete marker.
	versioned atomic.Bool
}

// parallelDeletes is the number of concurrent requests to a server that deletes one object at a time.
const parallelDeletes = 32

func openBucket(text string) (*bucket, error) {
	at, err := objstore.ParseBucket(text)
	if err != nil {
		return nil, err
	}
	endpoint := cmp.Or(at.Endpoint, &url.URL{Scheme: "https", Host: "s3.amazonaws.com"})
	transport, err := minio.DefaultTransport(endpoint.Scheme == "https")
	if err != nil {
		return nil, err
	}
	transport.DialContext = (&dial.Dialer{Timeout: stallTimeout / 2}).DialContext
	transport.MaxIdleConnsPerHost = parallelDeletes * parallelFolders
	transport.IdleConnTimeout = stallTimeout / 2 // a retry must not take another connection that a firewall has forgotten
	b := &bucket{Bucket: at}
	b.client, err = minio.New(endpoint.Host, &minio.Options{
		Creds: credentials.New(&requiredCredentials{}), Transport: observer{transport, &b.versioned},
		Secure: endpoint.Scheme == "https", Region: cmp.Or(at.Region, os.Getenv("AWS_REGION")),
		MaxRetries: 2, // the library needs a second attempt to correct the region; retrier does the rest
	})
	return b, err
}

// requiredCredentials reads credentials from the environment, or else from the shared credentials file. Unlike the
// library's chain of providers, it never falls back to anonymous requests. It never contacts a metadata service.
type requiredCredentials struct {
	credentials.FileAWSCredentials
}

// Retrieve implements credentials.Provider.
func (c *requiredCredentials) Retrieve() (credentials.Value, error) {
	return c.RetrieveWithCredContext(nil)
}

// RetrieveWithCredContext implements credentials.Provider.
func (c *requiredCredentials) RetrieveWithCredContext(cc *credentials.CredContext) (credentials.Value, error) {
	value, err := new(credentials.EnvAWS).RetrieveWithCredContext(cc)
	if value.AccessKeyID == "" && value.SecretAccessKey == "" {
		value, err = c.FileAWSCredentials.RetrieveWithCredContext(cc)
	}
	if err == nil && value.AccessKeyID != "" && value.SecretAccessKey != "" {
		return value, nil
	}
	text := "no usable credentials for the bucket: set both AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY, " +
		"or provide a valid shared credentials file"
	if unreadable, ok := errors.AsType[*os.PathError](err); ok { // a syntax error could quote a secret
		text += " (" + unreadable.Error() + ")"
	}
	return credentials.Value{}, rejection{errors.New(text)}
}

// observer reports the progress of HTTP requests, and notices delete markers.
type observer struct {
	next      http.RoundTripper
	versioned *atomic.Bool
}

// RoundTrip implements http.RoundTripper.
func (o observer) RoundTrip(request *http.Request) (*http.Response, error) {
	ctx := request.Context()
	if request.Body != nil && request.Body != http.NoBody {
		request = request.WithContext(ctx)
		request.Body = progressReader{request.Body, ctx}
	}
	response, err := o.next.RoundTrip(request)
	if err != nil {
		return nil, err
	}
	reportProgress(ctx)
	if response.Header.Get("X-Amz-Delete-Marker") == "true" {
		o.versioned.Store(true)
	}
	response.Body = progressReader{response.Body, ctx}
	return response, nil
}

func (b *bucket) key(name string) string { return path.Join(b.Prefix, name) }

// Create implements Store. It uses a single request, so no incomplete multipart upload is left behind, and sends only
// an MD5 checksum, which every server supports.
func (b *bucket) Create(ctx context.Context, name string, content []byte) error {
	options := minio.PutObjectOptions{ContentType: "application/octet-stream", DisableMultipart: true, SendContentMd5: true}
	conditional := !b.noConditions.Load()
	if conditional {
		options.SetMatchETagExcept("*")
	} else if _, err := b.Get(ctx, name); !errors.Is(err, objstore.ErrMissing) {
		return cmp.Or(err, objstore.ErrExists)
	}
	_, err := b.client.PutObject(ctx, b.Name, b.key(name), bytes.NewReader(content), int64(len(content)), options)
	if conditional && minio.ToErrorResponse(err).Code == "NotImplemented" {
		b.noConditions.Store(true)
		return b.Create(ctx, name, content)
	}
	return classifyS3Error(err)
}

// Get implements Store.
func (b *bucket) Get(ctx context.Context, name string) ([]byte, error) {
	body, info, _, err := minio.Core{Client: b.client}.GetObject(ctx, b.Name, b.key(name), minio.GetObjectOptions{})
	if err != nil {
		return nil, classifyS3Error(err)
	}
	defer body.Close()
	return readObject(body, info.Size)
}

// List implements Store.
func (b *bucket) List(ctx context.Context, folder, after string) (items []objstore.Item, err error) {
	options := minio.ListObjectsOptions{Prefix: strings.TrimPrefix(b.key(folder)+"/", "/")}
	if after != "" {
		options.StartAfter = options.Prefix + after
	}
	for object := range b.client.ListObjectsIter(ctx, b.Name, options) {
		if err = classifyS3Error(object.Err); err != nil {
			break
		}
		if name, isFolder := strings.CutSuffix(strings.TrimPrefix(object.Key, options.Prefix), "/"); name > after {
			items = append(items, objstore.Item{Name: name, Bytes: object.Size, Folder: isFolder})
		}
	}
	slices.SortFunc(items, func(a, b objstore.Item) int { return cmp.Compare(a.Name, b.Name) })
	return items, cmp.Or(err, context.Cause(ctx)) // the library ends a cancelled listing without an error
}

// Remove implements Store. If a batch fails it makes one request for each object, because servers without
// DeleteObjects fail in many different ways.
func (b *bucket) Remove(ctx context.Context, names ...string) error {
	if len(names) > 1 && !b.noBatches.Load() {
		err := b.removeBatch(ctx, names)
		switch status := minio.ToErrorResponse(err).StatusCode; {
		case err == nil, status == http.StatusServiceUnavailable, status == http.StatusTooManyRequests:
			return err
		case status == http.StatusNotImplemented, status == http.StatusMethodNotAllowed:
			b.noBatches.Store(true)
		}
	}
	return forEach(ctx, len(names), parallelDeletes, func(ctx context.Context, i int) error {
		err := classifyS3Error(b.client.RemoveObject(ctx, b.Name, b.key(names[i]), minio.RemoveObjectOptions{}))
		if errors.Is(err, objstore.ErrMissing) {
			return nil
		}
		return err
	})
}

func (b *bucket) removeBatch(ctx context.Context, names []string) error {
	objects := make([]minio.ObjectInfo, len(names))
	for i, name := range names {
		objects[i].Key = b.key(name)
	}
	results, err := b.client.RemoveObjectsWithIter(ctx, b.Name, slices.Values(objects), minio.RemoveObjectsOptions{})
	if err != nil {
		return err
	}
	for result := range results {
		err = cmp.Or(err, result.Err)
		if result.DeleteMarker {
			b.versioned.Store(true)
		}
	}
	return cmp.Or(err, context.Cause(ctx))
}

// classifyS3Error converts a library error to one that Store documents.
func classifyS3Error(err error) error {
	response := minio.ToErrorResponse(err)
	switch status := response.StatusCode; {
	case status == http.StatusNotFound && response.XMLName.Local == "":
		// The library reports any 404 as NoSuchKey, including the error page of a proxy.
		return errors.New("received a 404 that is not an S3 response; check the endpoint and any proxy")
	case response.Code == minio.NoSuchKey:
		return objstore.ErrMissing
	case response.Code == "InvalidObjectState":
		return fmt.Errorf("%w: it was moved to an offline storage class", objstore.ErrMissing)
	case status == http.StatusPreconditionFailed:
		return objstore.ErrExists
	case slices.Contains([]string{minio.AccessDenied, "InvalidAccessKeyId", "SignatureDoesNotMatch"}, response.Code):
		return rejection{fmt.Errorf("%w (check AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY of this process, "+
			"or its shared credentials file)", err)}
	case status == http.StatusRequestTimeout, status == http.StatusConflict, status == http.StatusTooManyRequests,
		slices.Contains([]string{"RequestTimeout", "IncompleteBody", "BadDigest", "ExpiredToken"}, response.Code):
		return err
	case status >= 300 && status < 499, status == http.StatusInsufficientStorage,
		errors.As(err, new(*tls.CertificateVerificationError)), errors.Is(err, http.ErrSchemeMismatch):
		return rejection{err}
	}
	return err
}
