// Package access says who calls: the Caller, the ways of identifying one
// (Authenticator), what tokens are given out for, and the tokens of the sandbox.
//
// It decides nothing about records: what a caller may do is in the Table of each
// service. It keeps nothing either; where tokens live is the interface Tokens.
// Nothing here logs, and no error carries a token.
package access
