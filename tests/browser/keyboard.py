"""Keys for an element. Playwright waits before a click, but sends keys even to a hidden element."""

from playwright.sync_api import expect


def focused(element):
    """Return the element once its page is drawn, its scripts have run, and it has the focus."""
    element.wait_for()
    element.page.wait_for_load_state()
    element.page.evaluate("new Promise((go) => requestAnimationFrame(() => setTimeout(go)))")
    element.focus()
    return element


def replace_text(field, text):
    focused(field).press("Control+A")
    field.press_sequentially(text)
    expect(field).to_have_value(text)
