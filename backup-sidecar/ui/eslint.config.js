import js from "@eslint/js";
import { defineConfig } from "eslint/config";
import typescript from "typescript-eslint";

const MARKUP = ["innerHTML", "outerHTML", "insertAdjacentHTML", "setHTMLUnsafe", "srcdoc"];

export default defineConfig({ ignores: ["page/vendor"] }, js.configs.recommended, typescript.configs.strictTypeChecked, {
  languageOptions: { parserOptions: { project: true } },
  linterOptions: { reportUnusedDisableDirectives: "error" },
  rules: {
    curly: ["error", "multi-line"],
    eqeqeq: "error",
    // tsc knows the globals.
    "no-undef": "off",
    "no-restricted-properties": ["error", ...MARKUP.map((property) => ({ property, message: "Keys and values are text." }))],
    "@typescript-eslint/no-confusing-void-expression": ["error", { ignoreArrowShorthand: true }],
    "@typescript-eslint/restrict-template-expressions": ["error", { allowNumber: true }],
  },
});
