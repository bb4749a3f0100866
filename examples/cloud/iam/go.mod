module github.com/slotmesh/slotmesh/examples/cloud/iam

go 1.27.0

replace github.com/slotmesh/slotmesh => ../../..

require (
	github.com/aws/aws-sdk-go-v2 v1.52.2
	github.com/redis/go-redis/v9 v9.24.1
	github.com/slotmesh/slotmesh v0.0.0-00010101000000-000000000000
	github.com/stretchr/testify v1.12.1
	golang.org/x/oauth2 v0.38.0
)

require (
	github.com/aws/smithy-go v1.35.1 // indirect
	github.com/cespare/xxhash/v2 v2.3.0 // indirect
	github.com/sony/gobreaker/v2 v2.4.0 // indirect
	github.com/yuin/gopher-lua v1.1.2 // indirect
	go.uber.org/atomic v1.12.0 // indirect
	go.yaml.in/yaml/v3 v3.0.6 // indirect
	golang.org/x/sync v0.25.0 // indirect
	golang.org/x/sys v0.51.0 // indirect
)
