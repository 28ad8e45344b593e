// Package published fetches and caches the key sets that applications and identity providers publish at registered
// URLs.
//
// Each node has its own cache, so that a provider's outage or a bad key set is not replicated.
package published
