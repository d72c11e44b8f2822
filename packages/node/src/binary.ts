import { existsSync } from 'node:fs'
import { join } from 'node:path'

/** Returns the path of the klamm program: KLAMM_BIN if it is set, otherwise the installed one. */
export function binary(): string {
  const named = process.env.KLAMM_BIN
  if (named) return named
  // An installation from git has no package for the platform.
  const own = join(__dirname, 'klamm')
  if (existsSync(own)) return own
  const platform = `@klamm/${process.platform}-${process.arch}`
  try {
    return require.resolve(`${platform}/klamm`)
  } catch {
    throw new Error(
      `klamm: the package ${platform} is not installed. Reinstall without --omit=optional; if there is no package for this platform, set KLAMM_BIN to a klamm program.`,
    )
  }
}
