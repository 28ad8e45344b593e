// Package tokens gives out access tokens, and knows whose each is (contract services.md, section 6): an application's own, for an
// assertion that it has signed, and those of a user for whom an identity provider vouches, as a session that the application
// refreshes. Tokens, sessions and used assertions are records of the control group, so every node takes what another gave out.
//
// What is signed and by whom is judged by package access, which knows no cluster and no network.
package tokens
