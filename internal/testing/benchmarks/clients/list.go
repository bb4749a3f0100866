package clients

import "context"

// ListClient is a client that reads lists.
type ListClient interface {
	// ReadList returns all elements of a list, with LRANGE.
	ReadList(ctx context.Context, key string) ([]string, error)
}

func (g goRedisService) ReadList(ctx context.Context, key string) ([]string, error) {
	return g.api.LRange(ctx, key, 0, -1).Result()
}

func (r *rueidisClient) ReadList(ctx context.Context, key string) ([]string, error) {
	return r.client.Do(ctx, r.client.B().Lrange().Key(key).Start(0).Stop(-1).Build()).AsStrSlice()
}
