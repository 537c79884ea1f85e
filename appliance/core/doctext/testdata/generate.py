#!/usr/bin/python3
"""Has LibreOffice write the documents in this folder. ".ci/tools documents" installs what that needs."""

import base64
import os
import pathlib
import subprocess
import tempfile
import time

import uno
from com.sun.star.beans import NamedValue, PropertyValue
from com.sun.star.connection import NoConnectException

HERE = pathlib.Path(__file__).resolve().parent
# A sentence for the first pages, and a word that is only on the last one.
LANGUAGES = {
    "cs": ("Příliš žluťoučký kůň úpěl ďábelské ódy. ", "Předávací"),
    "de": ("Zwölf Boxkämpfer jagen Viktor über den großen Deich. ", "Schließfachgebühr"),
    "ja": ("来月の会議で新しいサービスについて説明します。", "見積書番号"),
}
FILTERS = {
    "odt": "writer8", "docx": "MS Word 2007 XML", "pdf": "writer_pdf_Export",
    "ods": "calc8", "xlsx": "Calc MS Excel 2007 XML",
    "odp": "impress8", "pptx": "Impress MS PowerPoint 2007 XML",
}
NAMESPACES = {name: name for name in ("office", "text", "table", "style", "presentation")}
NAMESPACES.update(draw="drawing", fo="xsl-fo-compatible", svg="svg-compatible", number="datastyle")
STYLES = """<office:automatic-styles>
<style:style style:name="bold" style:family="text"><style:text-properties fo:font-weight="bold"/></style:style>
<style:style style:name="page" style:family="paragraph"><style:paragraph-properties fo:break-before="page"/></style:style>
<number:date-style style:name="day"><number:day/><number:text>.</number:text><number:month/></number:date-style>
<style:style style:name="date" style:family="table-cell" style:data-style-name="day"/>
<style:page-layout style:name="layout"/></office:automatic-styles>
<office:master-styles><style:master-page style:name="Standard" style:page-layout-name="layout">
<style:footer><text:p>Footer</text:p></style:footer></style:master-page></office:master-styles>"""


def properties(**values):
    return tuple(PropertyValue(Name=name, Value=value) for name, value in values.items())


def save(kind, body, names, styles=STYLES, **options):
    """Opens a flat OpenDocument file with the given body, and saves it under each name."""
    declarations = " ".join(f'xmlns:{prefix}="urn:oasis:names:tc:opendocument:xmlns:{name}:1.0"' for prefix, name in NAMESPACES.items())
    source = pathlib.Path(work, "source.fod" + kind[0])
    source.write_text(f'<?xml version="1.0"?><office:document {declarations} office:version="1.3" '
                      f'office:mimetype="application/vnd.oasis.opendocument.{kind}">{styles}'
                      f'<office:body><office:{kind}>{body}</office:{kind}></office:body></office:document>', "utf-8")
    document = desktop.loadComponentFromURL(source.as_uri(), "_blank", 0, properties(Hidden=True))
    for name in names:
        document.storeToURL((HERE / name).as_uri(), properties(FilterName=FILTERS[name.split(".")[1]], NoThumbnail=True, **options))
    document.close(True)


def cell(text, value='office:value-type="string"'):
    return f"<table:table-cell {value}><text:p>{text}</text:p></table:table-cell>"


def table(name, *cells):
    return (f'<table:table table:name="{name}"><table:table-column table:number-columns-repeated="{len(cells)}"/>'
            f'<table:table-row>{"".join(cells)}</table:table-row></table:table>')


def slide(text):
    return ('<draw:page><draw:frame svg:width="20cm" svg:height="3cm">'
            f"<draw:text-box><text:p>{text}</text:p></draw:text-box></draw:frame></draw:page>")


def write_language(code, sentence, word):
    word = f'{word[:3]}<text:span text:style-name="bold">{word[3:]}</text:span>'  # two runs
    pages = f'<text:p text:style-name="page">{sentence * 10}</text:p>' * 2 + table("Order", cell("Oak"), cell(""), cell("12"))
    save("text", f'{pages}<text:p text:style-name="page">{word}</text:p>', [code + ".odt", code + ".docx", code + ".pdf"])

    price = cell("19.99", 'office:value-type="float" office:value="19.99"')
    date = cell("", 'table:style-name="date" office:value-type="date" office:date-value="2026-03-05"')
    sheets = table("First", *[cell(sentence)] * 20) + table("Last", price, price, date, cell(word))
    save("spreadsheet", sheets, [code + ".ods", code + ".xlsx"])

    save("presentation", slide(sentence * 2) * 10 + slide(word), [code + ".odp", code + ".pptx"])


def write_unreadable():
    secret = "<text:p>Secret</text:p>"
    save("text", secret, ["encrypted.odt"], Password="password")
    key = uno.Any("[]com.sun.star.beans.NamedValue", (NamedValue("CryptoType", "Standard"), NamedValue("OOXPassword", "password")))
    save("text", secret, ["encrypted.docx"], EncryptionData=key)
    encryption = uno.Any("[]com.sun.star.beans.PropertyValue", properties(EncryptFile=True, DocumentOpenPassword="password"))
    save("text", secret, ["encrypted.pdf"], FilterData=encryption)

    image = subprocess.check_output(["pdftoppm", "-png", "-gray", "-r", "72", "-f", "3", "-H", "100", HERE / "cs.pdf"])
    scan = ('<text:p><draw:frame svg:width="17cm" svg:height="3cm"><draw:image>'
            f"<office:binary-data>{base64.b64encode(image).decode()}</office:binary-data></draw:image></draw:frame></text:p>")
    save("text", scan, ["scan.pdf"], styles="")


def connect(address):
    local = uno.getComponentContext()
    resolver = local.ServiceManager.createInstanceWithContext("com.sun.star.bridge.UnoUrlResolver", local)
    while office.poll() is None:
        try:
            context = resolver.resolve(f"uno:{address}StarOffice.ComponentContext")
            return context.ServiceManager.createInstanceWithContext("com.sun.star.frame.Desktop", context)
        except NoConnectException:
            time.sleep(1)
    raise SystemExit("LibreOffice did not start")


with tempfile.TemporaryDirectory() as work:
    pipe = f"pipe,name=posthouse{os.getpid()};urp;"
    office = subprocess.Popen(["soffice", "--headless", f"-env:UserInstallation=file://{work}", "--accept=" + pipe])
    desktop = connect(pipe)
    try:
        for language, texts in LANGUAGES.items():
            write_language(language, *texts)
        write_unreadable()
    finally:
        desktop.terminate()
        office.wait()
