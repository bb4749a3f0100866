//go:build race

package client_test

// raceDetector is true if the tests run with the race detector. In that case the tests must avoid Monitor, because
// it has a data race inside go-redis: redis.MonitorCmd and the pool read from one connection at the same time.
const raceDetector = true
