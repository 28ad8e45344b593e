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
	"github.com/minio/minio-go/v7/pkg/s3utils"

	"vertebra/consensus/dial"
)

// bucketLocation is a parsed s3://BUCKET/PREFIX?endpoint=URL&region=NAME.
type bucketLocation struct {
	bucket, prefix, region string
	// endpoint is nil for Amazon S3.
	endpoint *url.URL
}

// parseBucket parses the text after s3://. Its errors never quote the text, which may contain a secret by mistake.
func parseBucket(text string) (at bucketLocation, err error) {
	text, options, _ := strings.Cut(text, "?")
	at.bucket, at.prefix, _ = strings.Cut(text, "/")
	at.prefix = strings.Trim(path.Clean("/"+at.prefix), "/")
	const secrets = "credentials do not belong in the name of a bucket: set AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY"
	if strings.ContainsAny(at.bucket, "@:") {
		return at, errors.New(secrets + "; a server is named by ?endpoint=https://HOST:PORT")
	}
	if err := s3utils.CheckValidBucketName(at.bucket); err != nil {
		return at, fmt.Errorf("s3://BUCKET/PREFIX: %w", err)
	}
	query, err := url.ParseQuery(options)
	if err != nil {
		return at, errors.New("invalid bucket options: write ?endpoint=URL&region=NAME")
	}
	for name := range query {
		if name != "endpoint" && name != "region" {
			return at, errors.New("a bucket has the options endpoint and region; " + secrets)
		}
	}
	at.region = query.Get("region")
	if !query.Has("endpoint") {
		return at, nil
	}
	to, err := url.Parse(query.Get("endpoint"))
	if err != nil || to.Scheme != "https" && to.Scheme != "http" || to.Host == "" || to.User != nil || strings.Trim(to.Path, "/") != "" {
		return at, errors.New("the endpoint of a bucket is https://HOST:PORT or http://HOST:PORT")
	}
	at.endpoint = &url.URL{Scheme: to.Scheme, Host: to.Host}
	return at, nil
}

// String returns the canonical form of the location.
func (at bucketLocation) String() string {
	var options []string
	if at.endpoint != nil {
		options = append(options, "endpoint="+at.endpoint.String())
	}
	if at.region != "" {
		options = append(options, "region="+url.QueryEscape(at.region))
	}
	return strings.TrimSuffix("s3://"+path.Join(at.bucket, at.prefix)+"?"+strings.Join(options, "&"), "?")
}

// bucket is a Store that speaks S3.
type bucket struct {
	bucketLocation
	client *minio.Client
	// noConditions and noBatches are set once the server turns out to lack If-None-Match or DeleteObjects.
	noConditions, noBatches atomic.Bool
	// versioned is set once a deletion has only added a delete marker.
	versioned atomic.Bool
}

// parallelDeletes is the number of concurrent requests to a server that deletes one object at a time.
const parallelDeletes = 32

func openBucket(text string) (*bucket, error) {
	at, err := parseBucket(text)
	if err != nil {
		return nil, err
	}
	endpoint := cmp.Or(at.endpoint, &url.URL{Scheme: "https", Host: "s3.amazonaws.com"})
	transport, err := minio.DefaultTransport(endpoint.Scheme == "https")
	if err != nil {
		return nil, err
	}
	transport.DialContext = (&dial.Dialer{Timeout: stallTimeout / 2}).DialContext
	transport.MaxIdleConnsPerHost = parallelDeletes * parallelFolders
	transport.IdleConnTimeout = stallTimeout / 2 // a retry must not take another connection that a firewall has forgotten
	b := &bucket{bucketLocation: at}
	b.client, err = minio.New(endpoint.Host, &minio.Options{
		Creds: credentials.New(&requiredCredentials{}), Transport: observer{transport, &b.versioned},
		Secure: endpoint.Scheme == "https", Region: cmp.Or(at.region, os.Getenv("AWS_REGION")),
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

func (b *bucket) key(name string) string { return path.Join(b.prefix, name) }

// Create implements Store. It uses a single request, so no incomplete multipart upload is left behind, and sends only
// an MD5 checksum, which every server supports.
func (b *bucket) Create(ctx context.Context, name string, content []byte) error {
	options := minio.PutObjectOptions{ContentType: "application/octet-stream", DisableMultipart: true, SendContentMd5: true}
	conditional := !b.noConditions.Load()
	if conditional {
		options.SetMatchETagExcept("*")
	} else if _, err := b.Get(ctx, name); !errors.Is(err, ErrMissing) {
		return cmp.Or(err, ErrExists)
	}
	_, err := b.client.PutObject(ctx, b.bucket, b.key(name), bytes.NewReader(content), int64(len(content)), options)
	if conditional && minio.ToErrorResponse(err).Code == "NotImplemented" {
		b.noConditions.Store(true)
		return b.Create(ctx, name, content)
	}
	return classifyS3Error(err)
}

// Get implements Store.
func (b *bucket) Get(ctx context.Context, name string) ([]byte, error) {
	body, info, _, err := minio.Core{Client: b.client}.GetObject(ctx, b.bucket, b.key(name), minio.GetObjectOptions{})
	if err != nil {
		return nil, classifyS3Error(err)
	}
	defer body.Close()
	return readObject(body, info.Size)
}

// List implements Store.
func (b *bucket) List(ctx context.Context, folder, after string) (items []Item, err error) {
	options := minio.ListObjectsOptions{Prefix: strings.TrimPrefix(b.key(folder)+"/", "/")}
	if after != "" {
		options.StartAfter = options.Prefix + after
	}
	for object := range b.client.ListObjectsIter(ctx, b.bucket, options) {
		if err = classifyS3Error(object.Err); err != nil {
			break
		}
		if name, isFolder := strings.CutSuffix(strings.TrimPrefix(object.Key, options.Prefix), "/"); name > after {
			items = append(items, Item{name, object.Size, isFolder})
		}
	}
	slices.SortFunc(items, func(a, b Item) int { return cmp.Compare(a.Name, b.Name) })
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
		err := classifyS3Error(b.client.RemoveObject(ctx, b.bucket, b.key(names[i]), minio.RemoveObjectOptions{}))
		if errors.Is(err, ErrMissing) {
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
	results, err := b.client.RemoveObjectsWithIter(ctx, b.bucket, slices.Values(objects), minio.RemoveObjectsOptions{})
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
		return ErrMissing
	case response.Code == "InvalidObjectState":
		return fmt.Errorf("%w: it was moved to an offline storage class", ErrMissing)
	case status == http.StatusPreconditionFailed:
		return ErrExists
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
