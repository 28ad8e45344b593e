// Package client is the Go client of a Vertebra cluster. It signs in, chooses a node for each request, and retries on
// another node when one fails.
//
//	c, err := client.New(ctx, client.Config{
//		Endpoints:   []string{"https://n1.vertebra.example:8080", "https://n2.vertebra.example:8080"},
//		Credentials: client.Credentials{APIKey: "my-system", KeyFile: "my-system.key"},
//	})
//	...
//	defer c.Close()
//	patient, err := c.ReadPatient(ctx, "9993997404")
//
// The common operations have methods, and [Client.Do] sends any other. Resources are FHIR JSON, so the package works
// with any FHIR library. [ParsePatient], [ParsePointer], [ParseRelease], [ParsePrescription] and [ParseEvent] return
// views of the fields that most callers need. The package uses the HTTP API, because tokens and mailboxes are not
// served over gRPC.
//
// Each method that writes is applied at most once, however often the client retries it. If the client gives up without
// learning the result, the error matches [ErrOutcomeUnknown].
//
// docs/guides/go-client.md is the guide to this package.
package client
