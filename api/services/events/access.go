package events

import "vertebra/api/framework/access"

// accessPolicy is the access policy. Patients have no access. CheckHeaders and MayPublish check the scopes.
var accessPolicy = access.Policy{
	deferredRule("CreateSubscription"), deferredRule("ReadSubscription"), deferredRule("DeleteSubscription"), deferredRule("PublishMessage"), deferredRule("PublishSignal"),
	{Operation: "ListEventTypes", Worker: access.Open, Application: access.Open, Privileged: access.Open},
	subscriber("SubscribeSignals"), subscriber("ListSignals"), subscriber("ReadSignals"), subscriber("ReplaceSignals"), subscriber("UnsubscribeSignals"),
	subscriber("AddToList"), subscriber("RemoveFromList"), subscriber("CheckList"), subscriber("DeleteList"),
}

func deferredRule(operation string) access.Rule {
	return access.Rule{Operation: operation, Worker: access.Conditional, Application: access.Conditional, Privileged: access.Conditional, CheckedByService: true}
}

func subscriber(operation string) access.Rule {
	return access.Rule{Operation: operation, Worker: access.Open, Application: access.Open, Privileged: access.Open, Scopes: []string{SubscribeScope}}
}

// AccessPolicy returns the access policy of both services.
func AccessPolicy() access.Policy { return accessPolicy }
