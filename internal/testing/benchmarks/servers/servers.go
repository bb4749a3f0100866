// Package servers starts the real servers of a benchmark.
package servers

import (
	"context"
	"errors"
	"os"
	"time"

	"github.com/slotmesh/slotmesh/internal/testing/benchmarks/clients"
	"github.com/slotmesh/slotmesh/internal/testing/realcluster"
)

// A Cluster is a group of running servers.
type Cluster struct {
	*realcluster.Cluster
	// Config has the addresses and the certificate.
	Config clients.Config

	dir string // holds the certificate; empty without TLS
}

// Start starts the servers of config, with TLS and a new certificate if `secure` is true. It sets a long node timeout, so
// that the cluster does not mark a busy or stopped node as failed.
func Start(ctx context.Context, config realcluster.Config, secure bool) (_ *Cluster, err error) {
	ctx, cancel := context.WithTimeout(ctx, 2*time.Minute)
	defer cancel()
	c := new(Cluster)
	defer func() {
		if err != nil {
			err = errors.Join(err, os.RemoveAll(c.dir))
		}
	}()
	config.NodeTimeout = 2 * time.Minute
	if secure {
		if config.TLS, err = c.createCertificate(); err != nil {
			return nil, err
		}
		config.ConfigLines = append(config.ConfigLines, "tls-auth-clients no")
	}
	if c.Cluster, err = realcluster.New(ctx, config); err != nil {
		return nil, err
	}
	c.Config.Addrs = c.Addrs()
	return c, nil
}

func (c *Cluster) createCertificate() (_ *realcluster.TLS, err error) {
	if c.dir, err = os.MkdirTemp("", "slotmesh-certificate-"); err != nil {
		return nil, err
	}
	path, certificate, err := writeCertificate(c.dir)
	c.Config.CA = certificate
	return &realcluster.TLS{Cert: path, Key: path, CA: path, Client: c.Config.TLS()}, err
}

// Close stops the servers, and removes their files.
func (c *Cluster) Close() error { return errors.Join(c.Cluster.Close(), os.RemoveAll(c.dir)) }
