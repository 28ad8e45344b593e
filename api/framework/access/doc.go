// Package access defines authentication and authorisation: the [Caller], the [Authenticator] implementations, the
// checks for issuing OAuth tokens, and the sandbox's personas.
//
// Each service declares its own permissions in a [Policy]. The package has no storage, and reaches tokens through the
// [Tokens] interface. It does not log, and its errors never contain a token.
package access
