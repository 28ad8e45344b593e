// Package leaders routes a Go client's writes directly to the leader of each patient's shard.
//
//	conns, err := leaders.Dial(ctx, "n1.vertebra.example:9090", options...)
//	...
//	locator := vertebrav1.NewLocatorClient(conns.Of(nhsNumber))
//	_, err = locator.Write(ctx, request)
//
// Any node accepts a write and forwards it to the leader, but the extra hop is 10% to 20% of the write's cost.
// Outdated routing is harmless, because a former leader forwards the write too.
//
// Any replica serves reads, so send them on [Conns.Node]. While that node is down, its calls go to another. Package
// client adds sign-in and retries, over HTTP.
package leaders
