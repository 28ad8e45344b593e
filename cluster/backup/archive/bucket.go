package archive

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"net/url"
	"os"
	"path"
	"slices"
	"strings"

	"github.com/minio/minio-go/v7"
	"github.com/minio/minio-go/v7/pkg/credentials"
	"github.com/minio/minio-go/v7/pkg/s3utils"
	"golang.org/x/sync/errgroup"
)

// bucketLocation is what s3://BUCKET/PREFIX?endpoint=URL&region=NAME says.
type bucketLocation struct {
	bucket, prefix, region string
	// endpoint is nil for Amazon's.
	endpoint *url.URL
}

// parseBucket reads what stands behind s3://. Its errors repeat none of that: it may hold a secret by mistake.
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
		return at, errors.New("the options of the bucket are not understood: write ?endpoint=URL&region=NAME")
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

// String is the one form of the location.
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

// bucket is a store that speaks S3.
type bucket struct {
	bucketLocation
	client *minio.Client
}

// openBucket takes credentials from the environment, or else from the shared credentials file. It never asks a machine's
// metadata service.
func openBucket(text string) (*bucket, error) {
	at, err := parseBucket(text)
	if err != nil {
		return nil, err
	}
	endpoint := cmp.Or(at.endpoint, &url.URL{Scheme: "https", Host: "s3.amazonaws.com"})
	client, err := minio.New(endpoint.Host, &minio.Options{
		Creds:  credentials.NewChainCredentials([]credentials.Provider{&credentials.EnvAWS{}, &credentials.FileAWSCredentials{}}),
		Secure: endpoint.Scheme == "https", Region: cmp.Or(at.region, os.Getenv("AWS_REGION")), MaxRetries: 3,
	})
	return &bucket{at, client}, err
}

// put is one request, so that no parts of an upload are left behind. It carries an MD5, which every server knows, and no
// newer checksum.
func (b *bucket) put(ctx context.Context, name string, content []byte) error {
	_, err := b.client.PutObject(ctx, b.bucket, path.Join(b.prefix, name), bytes.NewReader(content), int64(len(content)), minio.PutObjectOptions{
		ContentType: "application/octet-stream", DisableMultipart: true, SendContentMd5: true,
	})
	return explained(err)
}

func (b *bucket) get(ctx context.Context, name string) ([]byte, error) {
	body, info, _, err := minio.Core{Client: b.client}.GetObject(ctx, b.bucket, path.Join(b.prefix, name), minio.GetObjectOptions{})
	if err != nil {
		return nil, explained(err)
	}
	defer body.Close()
	if info.Size > maxObjectBytes {
		return nil, ErrDamaged
	}
	content := bytes.NewBuffer(make([]byte, 0, max(info.Size, 0)+bytes.MinRead))
	_, err = content.ReadFrom(io.LimitReader(body, maxObjectBytes))
	return content.Bytes(), err
}

func (b *bucket) list(ctx context.Context, folder string) (items []item, _ error) {
	prefix := strings.TrimPrefix(path.Join(b.prefix, folder)+"/", "/")
	for object := range b.client.ListObjectsIter(ctx, b.bucket, minio.ListObjectsOptions{Prefix: prefix}) {
		if object.Err != nil {
			return nil, explained(object.Err)
		}
		if name, isFolder := strings.CutSuffix(strings.TrimPrefix(object.Key, prefix), "/"); name != "" {
			items = append(items, item{name, object.Size, isFolder})
		}
	}
	slices.SortFunc(items, func(a, b item) int { return cmp.Compare(a.name, b.name) })
	return items, context.Cause(ctx) // the listing ends without an error when its context does
}

// remove makes a request for each object: not every server takes several in one.
func (b *bucket) remove(ctx context.Context, names ...string) error {
	removing, ctx := errgroup.WithContext(ctx)
	removing.SetLimit(readAhead)
	for _, name := range names {
		removing.Go(func() error {
			return explained(b.client.RemoveObject(ctx, b.bucket, path.Join(b.prefix, name), minio.RemoveObjectOptions{}))
		})
	}
	return removing.Wait()
}

// explained adds to a server's error what an operator can do about it.
func explained(err error) error {
	switch minio.ToErrorResponse(err).Code {
	case minio.NoSuchKey:
		return ErrMissing
	case minio.AccessDenied, "InvalidAccessKeyId", "SignatureDoesNotMatch":
		return fmt.Errorf("%w (the credentials are AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY of this process, or its shared credentials file)", err)
	}
	return err
}
