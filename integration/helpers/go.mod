module driver

go 1.21

require klamm.dev/klamm v0.0.0

replace klamm.dev/klamm => ../../packages/go
