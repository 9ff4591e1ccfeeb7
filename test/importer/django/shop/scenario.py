"""What the application writes before the import, and does after it."""
from datetime import date, datetime, time, timedelta, timezone
from decimal import Decimal
from uuid import UUID

from django.contrib.auth.models import Permission, User
from django.contrib.sessions.backends.db import SessionStore
from django.contrib.sessions.models import Session
from django.db.models import F
from django.test import Client

from .models import Order, Product

LAMP = UUID('0f8fad5b-d9cb-469f-a165-70867728950e')
PLACED = datetime(2024, 2, 29, 23, 30, 0, 123456, timezone.utc)
WARRANTY = timedelta(days=730, seconds=5, microseconds=7)


def fill():
    ann = User.objects.create_user('ann', password='lamp oil')
    # Years of migrations leave other ids than a new database has.
    old = Permission.objects.get(codename='add_order')
    old.delete()
    old.save()
    ann.user_permissions.add(old)
    attributes = {'size': {'cm': 40}, 'tags': ['é', 'new']}
    lamp = Product.objects.create(id=LAMP, attributes=attributes, price='0.10', photo=b'\0\xff')
    Product.objects.update(price=F('price') + 0.2)
    lamp.replaces = Product.objects.create(price='999999.99')
    lamp.save(update_fields=['replaces'])
    order = Order.objects.create(
        customer=ann, paid=True, placed=PLACED, day=date(2024, 3, 1), slot=time(9, 30),
        warranty=WARRANTY, address='2001:db8::1',
    )
    order.products.add(lamp)
    Order.objects.create(customer=ann).delete()
    session = SessionStore()
    session['cart'] = 3
    session.create()


def use():
    cart = Session.objects.get().get_decoded()['cart']
    ann = User.objects.get(username='ann')
    lamp = Product.objects.get(pk=LAMP)
    old = Order.objects.get(
        products=LAMP, paid=True, placed=PLACED, day__month=3, slot__lt=time(10),
        warranty=WARRANTY, address='2001:db8::1',
    )
    new = Order.objects.create(customer=User.objects.create_user('bob'))
    new.products.add(Product.objects.create(price=Decimal(1)))
    return {
        'cart': cart,
        'logins': [Client().login(username='ann', password=word) for word in ('lamp oil', 'no')],
        'permissions': sorted(ann.get_all_permissions()),
        'lamp': [lamp.price, bytes(lamp.photo).hex(), lamp.replaces.price],
        'byJson': Product.objects.get(attributes__size__cm=40, attributes__contains={'tags': ['é']}).pk,
        'ids': [old.pk, new.pk, new.customer_id],
    }
