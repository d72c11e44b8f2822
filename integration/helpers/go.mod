module driver

go 1.27.0

require klamm.dev/klamm v0.0.0

replace klamm.dev/klamm => ../../packages/go
