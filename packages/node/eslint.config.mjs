import eslint from '@eslint/js'
import { defineConfig } from 'eslint/config'
import tseslint from 'typescript-eslint'

const names = [...Object.getOwnPropertyNames(globalThis), 'require', 'module', '__dirname']
const globals = Object.fromEntries(names.map((name) => [name, 'readonly']))

// typescript-eslint needs the API of TypeScript 6, so package.json installs that as `typescript`, and `tsc` 7 as `@typescript/native`.
// scripts/lint.sh applies this to the whole repository.
export default defineConfig(
  { ignores: ['dist'] },
  eslint.configs.recommended,
  { files: ['**/*.{ts,mts,cts}'], extends: [tseslint.configs.strictTypeChecked], languageOptions: { parserOptions: { projectService: true } } },
  { files: ['**/*.{js,mjs,cjs}'], languageOptions: { globals } },
  // Scripts for browsers declare their globals, some of which Node.js has too.
  { files: ['crates/console/assets/*.js'], rules: { 'no-redeclare': ['error', { builtinGlobals: false }] } },
)
