module klamm.dev/klamm

go 1.27.0
