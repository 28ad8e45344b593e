// Package scenarios contains the cluster scenarios of `vertebra bench`. Each is a function that starts a cluster with
// [faults.WithLab], drives it, and returns a [faults.Report].
//
// Most scenarios check one service's guarantees against the responses that its clients received. [Failover], [Scale],
// [WipeNode], [MeasureWAN], [MeasureIdle] and [Isolation] measure performance instead. They keep no histories, and
// return their partial results with an error.
package scenarios
