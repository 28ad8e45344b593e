package objstore

import (
	"errors"
	"fmt"
	"net/url"
	"path"
	"path/filepath"
	"strings"

	"github.com/minio/minio-go/v7/pkg/s3utils"
)

// Normalize returns the canonical form of a location, which is a directory or s3://BUCKET/PREFIX. It makes a path
// absolute.
func Normalize(location string) (string, error) {
	location = strings.TrimSpace(location)
	scheme, rest, isURL := strings.Cut(location, "://")
	switch {
	case location == "":
		return "", errors.New("no folder or bucket is named")
	case !isURL:
		return filepath.Abs(location)
	case strings.EqualFold(scheme, "s3"):
		at, err := ParseBucket(rest)
		return at.String(), err
	}
	return "", fmt.Errorf("%s:// is not known: an archive is a folder or s3://BUCKET/PREFIX", scheme)
}

// Bucket is a parsed s3://BUCKET/PREFIX?endpoint=URL&region=NAME.
type Bucket struct {
	Name, Prefix, Region string
	// Endpoint is nil for Amazon S3.
	Endpoint *url.URL
}

// ParseBucket parses the text after s3://. Its errors never quote the text, which may contain a secret by mistake.
func ParseBucket(text string) (at Bucket, err error) {
	text, options, _ := strings.Cut(text, "?")
	at.Name, at.Prefix, _ = strings.Cut(text, "/")
	at.Prefix = strings.Trim(path.Clean("/"+at.Prefix), "/")
	const secrets = "credentials do not belong in the name of a bucket: set AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY"
	if strings.ContainsAny(at.Name, "@:") {
		return at, errors.New(secrets + "; a server is named by ?endpoint=https://HOST:PORT")
	}
	if err := s3utils.CheckValidBucketName(at.Name); err != nil {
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
	at.Region = query.Get("region")
	if !query.Has("endpoint") {
		return at, nil
	}
	to, err := url.Parse(query.Get("endpoint"))
	if err != nil || to.Scheme != "https" && to.Scheme != "http" || to.Host == "" || to.User != nil || strings.Trim(to.Path, "/") != "" {
		return at, errors.New("the endpoint of a bucket is https://HOST:PORT or http://HOST:PORT")
	}
	at.Endpoint = &url.URL{Scheme: to.Scheme, Host: to.Host}
	return at, nil
}

// String returns the canonical form of the location.
func (at Bucket) String() string {
	var options []string
	if at.Endpoint != nil {
		options = append(options, "endpoint="+at.Endpoint.String())
	}
	if at.Region != "" {
		options = append(options, "region="+url.QueryEscape(at.Region))
	}
	return strings.TrimSuffix("s3://"+path.Join(at.Name, at.Prefix)+"?"+strings.Join(options, "&"), "?")
}
