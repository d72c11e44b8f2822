#!/usr/bin/env node
import { spawn } from 'node:child_process'
import { accessSync, constants as modes, statSync } from 'node:fs'
import { constants } from 'node:os'
import { binary } from './binary.js'

const SIGNALS = ['SIGINT', 'SIGTERM', 'SIGHUP', 'SIGQUIT'] as const

/** `execve` needs the path of a program, whereas `spawn` searches the PATH and reports an error. */
function isExecutablePath(program: string): boolean {
  try {
    accessSync(program, modes.X_OK)
    return program.includes('/') && statSync(program).isFile()
  } catch {
    return false
  }
}

function run(): void {
  const program = binary()
  const args = process.argv.slice(2)
  if (isExecutablePath(program)) process.execve?.(program, [program, ...args], process.env)
  const child = spawn(program, args, { stdio: 'inherit' })
  for (const signal of SIGNALS) process.on(signal, () => child.kill(signal))
  child.on('error', fail)
  child.on('exit', (code, signal) => {
    process.exit(code ?? 128 + (signal ? constants.signals[signal] : 0))
  })
}

function fail(error: unknown): void {
  console.error(error instanceof Error ? error.message : error)
  process.exit(1)
}

try {
  run()
} catch (error) {
  fail(error)
}
