package plan

import "context"

// A MapSource is a router. Package batch must not name that type, because it would then compile thousands of methods of go-redis.
type MapSource interface {
	// AwaitSlotMap waits for the first slot map, for as long as a command would.
	AwaitSlotMap(ctx context.Context) error
}

type mapSourceKey struct{}

// WithMapSource lets a client hand its router to a batch, without a method that users would see.
func WithMapSource(ctx context.Context, source MapSource) context.Context {
	return context.WithValue(ctx, mapSourceKey{}, source)
}

// MapSourceOf returns what WithMapSource has stored, or nil.
func MapSourceOf(ctx context.Context) MapSource {
	source, _ := ctx.Value(mapSourceKey{}).(MapSource)
	return source
}
