// Command generate generates Go code and an OpenAPI document from the .proto files. It must run in api/proto, and
// writes there unless -out is set.
package main
