//go:build integration

package client_test

import (
	"fmt"
	"net"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/slotmesh/slotmesh"
	"github.com/slotmesh/slotmesh/internal/testing/scenarios/harness"
)

const rightPassword, wrongPassword = "right-s3cr3t", "wrong-s3cr3t"

var protected = harness.Config{Password: rightPassword}

func TestPasswordCanBeGivenInEachWay(t *testing.T) {
	protected.Real(t, func(c *harness.Cluster) {
		host, port, err := net.SplitHostPort(c.Addrs()[0])
		require.NoError(c.T, err)
		url, err := slotmesh.ParseURL(fmt.Sprintf("redis://default:%s@%s:%s?addr=%s", rightPassword, host, port, c.Addrs()[1]))
		require.NoError(c.T, err)
		for name, change := range map[string]func(*slotmesh.Options){
			"Password":              func(o *slotmesh.Options) { o.Password = rightPassword },
			"Username and Password": func(o *slotmesh.Options) { o.Username, o.Password = "default", rightPassword },
			"CredentialsProvider": func(o *slotmesh.Options) {
				o.Password, o.CredentialsProvider = "", func() (string, string) { return "default", rightPassword }
			},
			"Protocol 2": func(o *slotmesh.Options) { o.Password, o.Protocol = rightPassword, 2 },
			"ParseURL":   func(o *slotmesh.Options) { *o = url },
		} {
			c.T.Run(name, func(*testing.T) { c.RequireWorks(c.Connect(c.Direct, harness.NoRetries, change)) })
		}
	})
}

// The error must name each seed and say why it failed. The error must never contain the password.
func TestWrongPasswordIsAnErrorWithoutSecrets(t *testing.T) {
	protected.Real(t, func(c *harness.Cluster) {
		for name, tc := range map[string]struct {
			o    slotmesh.Options
			want string
		}{
			"wrong password":             {slotmesh.Options{Password: wrongPassword}, "WRONGPASS"},
			"wrong password, Protocol 2": {slotmesh.Options{Password: wrongPassword, Protocol: 2}, "WRONGPASS"},
			"wrong user":                 {slotmesh.Options{Username: "nobody", Password: rightPassword}, "WRONGPASS"},
			"wrong CredentialsProvider":  {slotmesh.Options{CredentialsProvider: func() (string, string) { return "default", wrongPassword }}, "WRONGPASS"},
			"no password":                {slotmesh.Options{}, "NOAUTH"},
			"no password, Protocol 2":    {slotmesh.Options{Protocol: 2}, "NOAUTH"},
		} {
			c.T.Run(name, func(t *testing.T) {
				tc.o.Addrs = c.Addrs()
				err := connectError(t, tc.o)
				require.ErrorContains(t, err, tc.want)
				require.NotContains(t, err.Error(), "s3cr3t")
				for _, addr := range c.Addrs() {
					require.ErrorContains(t, err, addr)
				}
			})
		}
	})
}
