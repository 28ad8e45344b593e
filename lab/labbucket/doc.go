// Package labbucket runs a real S3 server on loopback for a test: SeaweedFS, whose program is called weed.
package labbucket
