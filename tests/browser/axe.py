"""What axe-core finds on a page: https://github.com/dequelabs/axe-core, WCAG 2.0 to 2.2 AA."""

from importlib.resources import files

SCRIPT = files("axe_playwright_python") / "axe.min.js"
ALL_RULES = {"type": "tag", "values": ["wcag2a", "wcag2aa", "wcag21a", "wcag21aa", "wcag22aa"]}
COLOUR_RULES = {"type": "rule", "values": ["color-contrast", "link-in-text-block"]}
RUN = """
async (runOnly) => {
  // Without resultTypes, axe also describes every element that passes.
  const found = await axe.run(document, { runOnly, resultTypes: ["violations"] });
  return found.violations.flatMap((rule) =>
    rule.nodes.map((node) => `${rule.id}: ${node.target.join(" ")}: ${node.failureSummary}`));
}
"""


def violations(page, rules=ALL_RULES):
    """Return every breach of the rules; the script is run by the browser's own debugger."""
    if not page.evaluate("'axe' in window"):
        page.evaluate(SCRIPT.read_text(encoding="utf-8") + "; true")
    return page.evaluate(RUN, rules)


def violations_in_both_schemes(page):
    """Check all rules in the light scheme, and in the dark one those that depend on colours."""
    page.emulate_media(color_scheme="dark", reduced_motion="reduce")
    in_dark = [f"dark: {line}" for line in violations(page, COLOUR_RULES)]
    page.emulate_media(color_scheme="light")
    return violations(page) + in_dark
