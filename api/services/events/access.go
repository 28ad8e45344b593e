package events

import "vertebra/api/framework/access"

// table is the access policy. Patients have no access. CheckHeaders and MayPublish check the scopes.
var table = access.Table{
	asked("CreateSubscription"), asked("ReadSubscription"), asked("DeleteSubscription"), asked("PublishMessage"), asked("PublishSignal"),
	{Operation: "ListEventTypes", Worker: access.Open, Application: access.Open, Privileged: access.Open},
	subscriber("SubscribeSignals"), subscriber("ListSignals"), subscriber("ReadSignals"), subscriber("ReplaceSignals"), subscriber("UnsubscribeSignals"),
}

func asked(operation string) access.Line {
	return access.Line{Operation: operation, Worker: access.Asked, Application: access.Asked, Privileged: access.Asked, Late: true}
}

func subscriber(operation string) access.Line {
	return access.Line{Operation: operation, Worker: access.Open, Application: access.Open, Privileged: access.Open, Needs: []string{SubscribeScope}}
}

// Rules returns the access policy of both services.
func Rules() access.Table { return table }
