package clients

import (
	"context"

	"github.com/slotmesh/slotmesh"
	"github.com/slotmesh/slotmesh/batch"
)

var _ Updater = slotmeshClient{}

func (s slotmeshClient) UpdateWithoutWatch(ctx context.Context, key string, change func(string) string) error {
	_, err := slotmesh.Update(ctx, s.client, batch.StringCodec{}, key, 0, func(old string, found bool) (string, error) {
		if !found {
			return "", errMissing
		}
		return change(old), nil
	})
	return err
}
