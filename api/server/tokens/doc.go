// Package tokens issues and looks up OAuth access tokens. An application obtains its own token with a signed assertion,
// or exchanges a user's ID token for a session that it can refresh. Package access validates the JWTs; this package
// adds the clock, storage and network. All state is replicated, so every node accepts a token that any node issued.
//
// The invariants are:
//
//   - An assertion is accepted once in the whole cluster. Its ID is stored until a minute after it expires.
//   - An application's token may be stored before its assertion has been accepted, but is never disclosed before.
//   - A session and its newest access token are written in one mutation, so a refresh token cannot be consumed without
//     producing a token.
//   - Reusing a refresh token ends its session. Attempts with one request ID are one refresh, in any order; see
//     access.Session.
//   - Revocations have sequence numbers, so no clocks are compared.
//   - A user's token is checked against revocations that are at most two seconds old, unless the request accepts stale
//     data.
//   - A token loses the rights that its application loses, and ends with the keys and the identity providers that
//     obtained it, within a second of the local replica's learning of that.
//   - Each transaction has the records that it depends on as preconditions, including the revocations and the issuer.
package tokens
