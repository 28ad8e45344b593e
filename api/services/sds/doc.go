// Package sds registers systems, and serves them as the Device and Endpoint resources of the Spine Directory Service.
// The addresses registered here are the only ones to which the retrieval proxy sends requests.
package sds
