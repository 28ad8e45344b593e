// Package operations serves the prescription API. Each operation parses a request with package message, runs the rules
// of package prescriptions, and redacts the response if the patient is restricted.
package operations
