// Package pacing spaces out work in time, with exponential backoff, sleeps that end with a context, and a limit on
// bytes per second. It imports only the standard library, so every layer may use it, including the public client.
package pacing
